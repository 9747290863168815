// Writes a picture of a live page of the dashboard, signed in with NOEX_HTTP_TOKEN. Needs chromium.
//
//   node scripts/screenshot.cjs FILE WIDTH,HEIGHT light|dark URL

const { spawn } = require('node:child_process');
const { EventEmitter, once } = require('node:events');
const { mkdtempSync, rmSync, writeFileSync } = require('node:fs');
const { tmpdir } = require('node:os');
const { setTimeout: sleep } = require('node:timers/promises');

const POLL_MILLIS = 100;
const TIMEOUT_MILLIS = 60_000;

// Runs in the page, before its own scripts.
const PREPARE = `{
  sessionStorage.setItem('token', ${JSON.stringify(process.env.NOEX_HTTP_TOKEN)});
  const plainFetch = fetch;
  window.openRequests = 0;
  window.fetch = (...request) => {
    openRequests += 1;
    return plainFetch(...request).finally(() => (openRequests -= 1));
  };
}`;

// The time of the data that the page shows, unless it waits for an answer.
const SHOWN_TIME = `window.openRequests === 0 &&
  document.querySelector('main[aria-busy=false]') &&
  document.querySelector('.clock strong')?.textContent`;

// Chromium reads commands from file descriptor 3, and answers on 4. Each ends with a zero byte.
function connect(browser) {
  const answers = new EventEmitter();
  let rest = '';
  browser.stdio[4].setEncoding('utf8').on('data', (text) => {
    const messages = (rest + text).split('\0');
    rest = messages.pop();
    for (const message of messages.map((it) => JSON.parse(it))) answers.emit(message.id, message);
  });

  let id = 0;
  return async (method, params, sessionId) => {
    id += 1;
    browser.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    const [{ result, error }] = await once(answers, id);
    if (error) throw new Error(`${method}: ${error.message}`);
    return result;
  };
}

// The page has no end of loading, so this waits for its first data and for two updates.
async function waitForUpdates(tab) {
  const deadline = Date.now() + TIMEOUT_MILLIS;
  const times = new Set();
  while (times.size < 3) {
    if (Date.now() > deadline) throw new Error('the page shows no live data');
    await sleep(POLL_MILLIS);
    const { result } = await tab('Runtime.evaluate', { expression: SHOWN_TIME });
    if (result.value) times.add(result.value);
  }
}

async function shoot(send, [file, size, theme, url]) {
  const { targetId } = await send('Target.createTarget', { url: 'about:blank' });
  const { sessionId } = await send('Target.attachToTarget', { targetId, flatten: true });
  const tab = (method, params) => send(method, params, sessionId);

  const [width, height] = size.split(',').map(Number);
  const screen = { width, height, deviceScaleFactor: 1.5, mobile: false };
  const features = [{ name: 'prefers-color-scheme', value: theme }];
  await tab('Emulation.setDeviceMetricsOverride', screen);
  await tab('Emulation.setEmulatedMedia', { features });
  await tab('Page.enable');
  await tab('Page.addScriptToEvaluateOnNewDocument', { source: PREPARE });
  const { errorText } = await tab('Page.navigate', { url });
  if (errorText) throw new Error(`${url}: ${errorText}`);
  await waitForUpdates(tab);
  writeFileSync(file, (await tab('Page.captureScreenshot')).data, 'base64');
}

async function main() {
  const profile = mkdtempSync(`${tmpdir()}/screenshot-`);
  const flags = [
    ...(process.getuid() === 0 ? ['--no-sandbox'] : []),
    ...['--headless', '--remote-debugging-pipe', '--disable-gpu', '--hide-scrollbars'],
    ...['--no-first-run', '--disable-background-networking', '--disable-component-update'],
    `--user-data-dir=${profile}`,
  ];
  const stdio = ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'];
  const browser = spawn('chromium', flags, { stdio });
  const send = connect(browser);
  try {
    await shoot(send, process.argv.slice(2));
  } finally {
    // After a signal, its other processes would still write to the profile.
    send('Browser.close');
    await once(browser, 'exit');
    rmSync(profile, { recursive: true, maxRetries: 10 });
  }
}

main();
