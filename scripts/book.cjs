// Builds the guide as a book in target/book/html, with llms.txt and llms-full.txt, and checks its
// links. Needs mdbook. The parts and the pages are those that docs/guide/README.md lists.
//
//   node scripts/book.cjs [--api] [--open]
//
// `--api` also runs `cargo doc`, and makes its pages a part of the book.

const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const { dirname, posix } = require('node:path');

const INDEX = 'docs/guide/README.md';
const BOOK = 'target/book';
const HTML = `${BOOK}/html`;
// What a run of an example or an editor can leave in a folder.
const NOT_SOURCE = /^(target|node_modules)$|^\.|\.(redb|profraw)$/;
// The extensions that the highlighter knows under another name, or not at all.
const LANGUAGES = { rs: 'rust,ignore', cjs: 'js', '': 'text' };
const ABOUT =
  'noex is an actor runtime for Rust, with clusters, supervision, durable entities and jobs.';

function read(path) {
  return fs.readFileSync(path, 'utf8');
}

function write(path, contents) {
  fs.mkdirSync(dirname(path), { recursive: true });
  fs.writeFileSync(path, contents);
}

function fail(message) {
  process.stderr.write(`book: ${message}\n`);
  process.exit(1);
}

// In the book, all pages are in one folder: `deploy/README.md` becomes `deploy.md`.
function nameInBook(path) {
  const short = path.replace(/^docs\/(guide\/)?/, '').replace('/README', '');
  return short.replaceAll('/', '-').toLowerCase();
}

// A part has a page that lists its pages, unless there is only one.
function partOf(title, pages) {
  const slug = title.toLowerCase().replaceAll(' ', '-');
  const name = pages.length === 1 ? pages[0].name : `parts/${slug}.md`;
  return { title, pages, anchor: `#${slug}`, name };
}

function readParts() {
  const sections = read(INDEX).split('\n## ').slice(1);
  return sections.map((section) => {
    const pages = [...section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm)].map(([, title, link]) => {
      const path = posix.join(dirname(INDEX), link);
      return { title, path, name: nameInBook(path) };
    });
    const [title] = section.split('\n');
    return partOf(title, pages);
  });
}

function listPages(pages, { indent = '', root = '' } = {}) {
  return pages.map((page) => `${indent}- [${page.title}](${root}${page.name})\n`).join('');
}

// A folder becomes a section for each of its files. `main.rs` says what they do, so it is first.
function codeBlocks(path) {
  if (!fs.statSync(path).isDirectory()) {
    const extension = posix.extname(path).slice(1);
    return `~~~~${LANGUAGES[extension] ?? extension}\n${read(path).trimEnd()}\n~~~~\n`;
  }
  const names = fs.readdirSync(path).filter((name) => !NOT_SOURCE.test(name));
  names.sort((a, b) => (b === 'main.rs') - (a === 'main.rs'));
  return names.map((name) => `## ${name}\n\n${codeBlocks(`${path}/${name}`)}`).join('\n');
}

// Copies a file that is no page, so that the book works without the repository. Returns its link.
// Code becomes a page, which is added to `listings`.
function attach(path, listings) {
  if (/\.(png|svg)$/.test(path)) {
    write(`${BOOK}/src/files/${path}`, fs.readFileSync(path));
    return `files/${path}`;
  }
  if (path.endsWith('.md')) {
    // Browsers show `.txt` instead of downloading it, and the byte order mark gives the encoding.
    const link = `files/${path.replace(/\.md$/, '.txt')}`;
    write(`${BOOK}/src/${link}`, `\uFEFF${read(path)}`);
    return link;
  }
  const name = `code/${nameInBook(path)}.md`;
  write(`${BOOK}/src/${name}`, `# ${path}\n\n${codeBlocks(path)}`);
  listings.set(path, { title: path, name });
  return name;
}

function textInBook(page, { parts, pages, listings }) {
  let text = read(page.path);
  if (page.path === INDEX) {
    // The sidebar has the lists of the index.
    text = text.split('\n## ')[0].replace('API documentation', '[API documentation](api.md)');
  }

  const codeOrLink = /```.*?```|`[^`]*`|\]\(([^):#]+)(#[^)]*)?\)/gs;
  return text.replace(codeOrLink, (unchanged, file, anchor = '') => {
    if (!file || file === 'api.md') return unchanged;
    const path = posix.join(dirname(page.path), file).replace(/\/$/, '');
    if (!fs.existsSync(path)) fail(`${page.path} links to ${file}, which does not exist`);
    const part = parts.find((other) => other.anchor === anchor);
    if (path === INDEX && part) return `](${part.name})`;
    const target = pages.find((other) => other.path === path);
    return `](${target ? target.name + anchor : attach(path, listings)})`;
  });
}

// mdBook only folds the pages below another page.
function writeSidebar(parts) {
  let summary = '# Summary\n\n- [The guide](index.md)\n';
  for (const part of parts) {
    if (part.pages.length === 1) {
      summary += listPages(part.pages);
      continue;
    }
    const list = listPages(part.pages, { root: '../' });
    write(`${BOOK}/src/${part.name}`, `# ${part.title}\n\n${list}`);
    summary += listPages([part]) + listPages(part.pages, { indent: '  ' });
  }
  write(`${BOOK}/src/SUMMARY.md`, `${summary}- [The API](api.md)\n`);
}

function run(program, options, advice) {
  const { error, status } = spawnSync(program, options, { stdio: 'inherit' });
  if (error) fail(`can't run ${program} (${error.code}); ${advice}`);
  if (status !== 0) fail(`${program} has failed`);
}

function writeApi(isIncluded) {
  let text =
    'This copy of the book was built without the API. To add it, run:\n\n' +
    '```sh\nnode scripts/book.cjs --api --open\n```';
  if (isIncluded) {
    const target = process.env.CARGO_TARGET_DIR || 'target';
    run('cargo', ['doc', '--all-features', '--no-deps', '--target-dir', target], 'install Rust');
    fs.cpSync(`${target}/doc`, `${BOOK}/src/api`, { recursive: true });
    text =
      '[The crate `noex`](api/noex/index.html) documents each type and function, with its errors. ' +
      'It has its own search, and [a list of all items](api/noex/all.html).';
  }
  write(`${BOOK}/src/api.md`, `# The API\n\n${text}\n`);
}

function writeForLanguageModels(parts, pages) {
  const filter = (path) => path.endsWith('.md') || fs.statSync(path).isDirectory();
  fs.cpSync(`${BOOK}/src`, HTML, { recursive: true, filter });

  const head = `# noex\n\n> ${ABOUT}\n\n`;
  const texts = pages.map(({ name }) => `<!-- ${name} -->\n\n${read(`${HTML}/${name}`)}\n`);
  write(`${HTML}/llms-full.txt`, head + texts.join(''));

  const note = '[llms-full.txt](llms-full.txt) has all these pages in one file.\n\n';
  const lists = parts.map((part) => `## ${part.title}\n\n${listPages(part.pages)}`);
  write(`${HTML}/llms.txt`, head + note + lists.join('\n'));
}

// This reads the HTML, because mdBook has its own rules for the anchors of headings.
function brokenLinks(page) {
  const name = page.name.replace(/\.md$/, '.html');
  const links = read(`${HTML}/${name}`).matchAll(/<(?:a|img)\b[^>]* (?:href|src)="([^":]+)"/g);
  const broken = [];
  for (const [, link] of links) {
    const [file, anchor] = decodeURI(link).split('#');
    const target = `${HTML}/${file || name}`;
    const exists = fs.existsSync(target) && (!anchor || read(target).includes(` id="${anchor}"`));
    if (!exists) broken.push(`${page.path}: ${link}`);
  }
  return broken;
}

function main() {
  const options = process.argv.slice(2);
  const isKnown = (option) => ['--api', '--open'].includes(option);
  if (!options.every(isKnown)) fail('the only options are --api and --open');
  process.chdir(`${module.path}/..`);

  const parts = readParts();
  const pages = [{ path: INDEX, name: 'index.md' }, ...parts.flatMap((part) => part.pages)];
  fs.rmSync(BOOK, { recursive: true, force: true });
  fs.cpSync('docs/book', BOOK, { recursive: true });
  const listings = new Map();
  for (const page of pages) {
    write(`${BOOK}/src/${page.name}`, textInBook(page, { parts, pages, listings }));
  }
  const code = [...listings.keys()].sort().map((path) => listings.get(path));
  writeSidebar([...parts, partOf('Full code', code)]);
  writeApi(options.includes('--api'));

  const open = options.includes('--open') ? ['--open'] : [];
  run('mdbook', ['build', BOOK, ...open], 'install it with `cargo install mdbook`');
  writeForLanguageModels(parts, pages);

  const broken = [...pages, { path: 'the API', name: 'api.md' }].flatMap(brokenLinks);
  if (broken.length > 0) fail(`these links are broken:\n${broken.join('\n')}`);
  process.stdout.write(`${HTML}/index.html has ${pages.length} pages, and no broken link\n`);
}

main();
