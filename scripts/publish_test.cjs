// Tests publish.sh with cargo, a workspace of empty crates, and a mock of the registry on loopback.
//
//   node scripts/publish_test.cjs

const assert = require('node:assert/strict');
const { execFile } = require('node:child_process');
const { createHash } = require('node:crypto');
const { once } = require('node:events');
const { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } = require('node:fs');
const { createServer } = require('node:http');
const { tmpdir } = require('node:os');
const { dirname } = require('node:path');
const { buffer } = require('node:stream/consumers');

// Each depends on the one before it.
const CRATES = ['mock-c', 'mock-a', 'mock-b'];

const root = mkdtempSync(`${tmpdir()}/publish-`);
const registry = createServer(respond);
const url = () => `http://127.0.0.1:${registry.address().port}`;
const published = new Map();
const uploads = [];
// The statuses of the next uploads.
const statuses = [];

async function respond(request, response) {
  if (request.method === 'PUT') return upload(await buffer(request), response);

  const name = request.url.split('/').pop();
  if (name === 'config.json') return response.end(JSON.stringify({ api: url(), dl: `${url()}/dl/{crate}` }));
  const crate = published.get(name);
  if (!crate) return response.writeHead(404).end();
  return response.end(request.url.startsWith('/dl/') ? crate.archive : JSON.stringify(crate.entry));
}

// The body has the metadata and the archive, each after its length.
function upload(body, response) {
  const end = 4 + body.readUInt32LE(0);
  const { name, vers, deps, features } = JSON.parse(body.subarray(4, end));
  const status = statuses.shift() ?? 200;
  uploads.push(`${name} ${status}`);
  if (status !== 200) {
    const time = new Date(Date.now() + 3_600_000).toUTCString();
    const limit = `You have published too many new crates. Please try again after ${time} or email us.`;
    const detail = status === 429 ? limit : 'out of order';
    return response.writeHead(status).end(JSON.stringify({ errors: [{ detail }] }));
  }

  const archive = body.subarray(end + 4);
  const cksum = createHash('sha256').update(archive).digest('hex');
  for (const dependency of deps) dependency.req = dependency.version_req;
  published.set(name, { archive, entry: { name, vers, deps, features, cksum } });
  return response.end('{}');
}

function write(path, text) {
  mkdirSync(dirname(`${root}/${path}`), { recursive: true });
  writeFileSync(`${root}/${path}`, text, { mode: 0o755 });
}

function writeCrate(name, rest) {
  write(`${name}/Cargo.toml`, `[package]\nname = "${name}"\nversion = "0.1.0"\nedition = "2024"\n${rest}`);
  write(`${name}/src/lib.rs`, '');
}

// With this `publish`, cargo refuses every other registry.
function writeWorkspace(repository) {
  write('Cargo.toml', '[workspace]\nresolver = "3"\nmembers = ["mock-*"]');
  let dependency = '';
  for (const name of CRATES) {
    writeCrate(name, `publish = ["mock"]\n${repository}\n[dependencies]\n${dependency}`);
    dependency = `${name} = { path = "../${name}", version = "=0.1.0", registry = "mock" }`;
  }
  writeCrate('mock-private', 'publish = false');
}

function run(program, ...options) {
  const env = {
    HOME: process.env.HOME,
    RUSTUP_HOME: process.env.RUSTUP_HOME,
    PATH: `${root}/bin:${process.env.PATH}`,
    CARGO_HOME: `${root}/home`,
    CARGO_REGISTRIES_MOCK_INDEX: `sparse+${url()}/`,
    CARGO_REGISTRIES_MOCK_TOKEN: 'mock',
  };
  return new Promise((resolve) => {
    execFile(program, options, { cwd: root, env }, (error, out, log) => resolve({ code: error ? error.code : 0, output: out + log }));
  });
}

async function check(sentence, options, expected) {
  const { code, output } = await run('scripts/publish.sh', '--registry', 'mock', ...options);
  assert.match(output, expected.output);
  assert.equal(code, expected.code, output);
  assert.deepEqual(uploads.splice(0), expected.uploads ?? [], output);
  process.stdout.write(`ok: ${sentence}\n`);
}

async function main() {
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  write('scripts/publish.sh', readFileSync(require.resolve('./publish.sh')));
  write('bin/sleep', '#!/bin/sh\necho "slept $1"');
  write('README.md', 'noex = { path = "elsewhere" }');
  writeWorkspace('');
  await run('cargo', 'generate-lockfile');

  await check('a dry run uploads nothing', [], { code: 0, output: /dry run has passed/ });
  await check('an unknown option is refused', ['--upload', '--dry-run'], { code: 1, output: /usage/ });
  await check('an upload needs a repository', ['--upload'], { code: 1, output: /no repository/ });
  writeWorkspace(`repository = "${url()}"`);
  await check('an upload needs the new README', ['--upload'], { code: 1, output: /by its path/ });
  write('README.md', '');

  write('mock-b/src/lib.rs', 'broken');
  await check('a broken crate stops all uploads', ['--upload'], { code: 101, output: /failed to verify/ });
  write('mock-b/src/lib.rs', '');

  statuses.push(200, 500);
  await check('an error stops the script', ['--upload'], {
    code: 1,
    output: /the same command resumes/,
    uploads: ['mock-c 200', 'mock-a 500'],
  });
  statuses.push(200, 429, 429);
  await check('it resumes, and waits as long as the registry asks', ['--upload'], {
    code: 0,
    output: /slept 3\d{3}\n/,
    uploads: ['mock-a 200', 'mock-b 429', 'mock-b 429', 'mock-b 200'],
  });
  await check('it fails if the version was not raised', ['--upload'], { code: 1, output: /nothing was uploaded/ });
}

main().finally(() => {
  registry.close();
  rmSync(root, { recursive: true });
});
