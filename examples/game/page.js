// Draws the frames of game.rs, and sends the point to which the player wants to go.

/* global document, location, history, sessionStorage, crypto, fetch, URL, URLSearchParams,
   WebSocket, EventSource, DOMPoint, setTimeout, setInterval */

const COLOURS = ['Red', 'Blue', 'Green', 'Violet'];
const INPUT_MILLIS = 50;
const RETRY_MILLIS = 1000;

const byId = (id) => document.getElementById(id);
// A tab keeps its token, and so its seat, when it is loaded again.
const token = (sessionStorage.gameToken ??= String(crypto.getRandomValues(new BigUint64Array(1))));
let game = Number(new URLSearchParams(location.search).get('game'));
let socket;
let target;
let verdict;

async function open() {
  try {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch('games', { method: 'POST', headers, body: token });
    game = await response.json();
    history.replaceState(null, '', `?game=${game}`);
    connect();
  } catch {
    setTimeout(open, RETRY_MILLIS);
  }
}

function connect() {
  const url = new URL(`games/${game}/players/${token}`, location.href);
  socket = new WebSocket(url.href.replace(/^http/, 'ws'));
  socket.onmessage = ({ data }) => {
    const message = JSON.parse(data);
    if (message.end) {
      socket.onclose = null;
      if (message.winner !== undefined) verdict = `${COLOURS[message.winner]} has won`;
      showStatus(message.end);
    } else {
      draw(message);
    }
  };
  socket.onclose = () => {
    showStatus('Reconnecting');
    setTimeout(connect, RETRY_MILLIS);
  };
}

function followResults() {
  const results = new EventSource('results');
  results.onmessage = ({ data }) => {
    byId('results').replaceChildren();
    for (const entry of JSON.parse(data)) {
      const winner = COLOURS[entry.outcome.winner];
      byId('results').append(row(winner, `${winner} won`, entry.outcome.scores.join(' : ')));
      if (entry.game === game) verdict = `${winner} has won`;
    }
    if (verdict) showStatus(verdict);
  };
  // A browser would give up after an error status, such as that of a load balancer.
  results.onerror = () => {
    results.close();
    setTimeout(followResults, RETRY_MILLIS);
  };
}

function draw({ node, view: { seat, players, coins } }) {
  target ??= players[seat].position;
  showStatus(players.length < 2 ? 'Waiting for another player' : `You are ${COLOURS[seat]}`);
  byId('node').textContent = `This match runs on node ${node}`;
  place(byId('light'), players[seat].position);
  byId('coins').replaceChildren(...coins.map((coin) => circle('coin', 1.4, coin)));

  byId('players').replaceChildren();
  byId('scores').replaceChildren();
  for (const [index, { position, score, grace_seconds }] of players.entries()) {
    const colour = COLOURS[index];
    if (position) byId('players').append(circle(colour, 2.6, position));
    let text = colour;
    if (grace_seconds === 0) text += ' is out';
    if (grace_seconds > 0) text += ` has ${grace_seconds} s to return`;
    byId('scores').append(row(colour, text, score));
  }
}

function showStatus(text) {
  const status = verdict ?? text;
  // A screen reader would otherwise announce each frame.
  if (byId('status').textContent !== status) byId('status').textContent = status;
}

function row(className, text, score) {
  const item = Object.assign(document.createElement('li'), { className });
  item.append(text, Object.assign(document.createElement('b'), { textContent: score }));
  return item;
}

function circle(className, radius, point) {
  const shape = document.createElementNS(byId('arena').namespaceURI, 'circle');
  shape.setAttribute('class', className);
  shape.setAttribute('r', radius);
  place(shape, point);
  return shape;
}

function place(shape, { x, y }) {
  shape.setAttribute('cx', x);
  shape.setAttribute('cy', y);
}

function aim({ clientX, clientY }) {
  const toArena = byId('arena').getScreenCTM().inverse();
  const { x, y } = new DOMPoint(clientX, clientY).matrixTransform(toArena);
  target = { x, y };
}

byId('arena').onpointermove = aim;
byId('arena').onpointerdown = aim;
// The input is repeated, so one that is lost in a crash does no harm.
setInterval(() => {
  if (target && socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(target));
}, INPUT_MILLIS);

if (game) connect();
else open();
followResults();
