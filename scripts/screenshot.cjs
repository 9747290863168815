// Writes a picture of one page of the dashboard, signed in with NOEX_HTTP_TOKEN. Needs chromium.
//
//   node scripts/screenshot.cjs FILE WIDTH,HEIGHT light|dark URL

const { spawn } = require('node:child_process');
const { EventEmitter, once } = require('node:events');
const { mkdtempSync, rmSync, writeFileSync } = require('node:fs');
const { tmpdir } = require('node:os');
const { setTimeout: sleep } = require('node:timers/promises');

// The page has no end of loading. This leaves time for two of its updates.
const SETTLE_MILLIS = 4000;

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

async function shoot(send, [file, size, theme, url]) {
  const { targetId } = await send('Target.createTarget', { url: 'about:blank' });
  const { sessionId } = await send('Target.attachToTarget', { targetId, flatten: true });
  const tab = (method, params) => send(method, params, sessionId);

  const [width, height] = size.split(',').map(Number);
  const screen = { width, height, deviceScaleFactor: 1.5, mobile: false };
  const features = [{ name: 'prefers-color-scheme', value: theme }];
  const source = `sessionStorage.setItem('token', ${JSON.stringify(process.env.NOEX_HTTP_TOKEN)})`;
  await tab('Emulation.setDeviceMetricsOverride', screen);
  await tab('Emulation.setEmulatedMedia', { features });
  await tab('Page.enable');
  await tab('Page.addScriptToEvaluateOnNewDocument', { source });
  await tab('Page.navigate', { url });
  await sleep(SETTLE_MILLIS);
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
