// Builds the guide as a book in target/book/html, with llms.txt and llms-full.txt, and checks its
// links. Needs mdbook. The parts and the pages are those that docs/guide/README.md lists.
//
//   node scripts/book.cjs [--open]

const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const { dirname, posix } = require('node:path');

const INDEX = 'docs/guide/README.md';
const BOOK = 'target/book';
const HTML = `${BOOK}/html`;
// What a run of an example or an editor can leave in a folder.
const NOT_SOURCE = /^(target|node_modules)$|^\.|\.(redb|profraw)$/;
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

function readParts() {
  const sections = read(INDEX).split('\n## ').slice(1);
  return sections.map((section) => {
    const pages = [...section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm)].map(([, title, link]) => {
      const path = posix.join(dirname(INDEX), link);
      return { title, path, name: nameInBook(path) };
    });
    return { title: section.split('\n')[0], pages };
  });
}

function listParts(parts, heading) {
  const sections = parts.map(({ title, pages }) => {
    const items = pages.map((page) => `- [${page.title}](${page.name})\n`);
    return `${heading} ${title}\n\n${items.join('')}`;
  });
  return sections.join('\n');
}

// A folder becomes the texts of its files, each below its path.
function readSource(path) {
  if (!fs.statSync(path).isDirectory()) return `==> ${path} <==\n\n${read(path)}`;
  const names = fs.readdirSync(path).filter((name) => !NOT_SOURCE.test(name));
  return names.map((name) => readSource(`${path}/${name}`)).join('\n');
}

// Copies a file that is no page, so that the book works without the repository. Returns its link.
function attach(path) {
  if (/\.(png|svg)$/.test(path)) {
    write(`${BOOK}/src/files/${path}`, fs.readFileSync(path));
    return `files/${path}`;
  }
  // Browsers show `.txt` instead of downloading it, and the byte order mark tells them the encoding.
  // mdBook would change a `.md` in the link to `.html`.
  const link = `files/${path.replace(/\.md$|\/$/, '')}.txt`;
  write(`${BOOK}/src/${link}`, `\uFEFF${readSource(path)}`);
  return link;
}

function withLinksOfBook(page, pages) {
  const codeOrLink = /```.*?```|`[^`]*`|\]\(([^):#]+)(#[^)]*)?\)/gs;
  return read(page.path).replace(codeOrLink, (code, file, anchor = '') => {
    if (!file) return code;
    const path = posix.join(dirname(page.path), file);
    if (!fs.existsSync(path)) fail(`${page.path} links to ${file}, which does not exist`);
    const target = pages.find((other) => other.path === path);
    return `](${target ? target.name + anchor : attach(path)})`;
  });
}

function runMdbook(options) {
  const { error, status } = spawnSync('mdbook', ['build', BOOK, ...options], { stdio: 'inherit' });
  if (error) fail(`can't run mdbook (${error.code}); install it with \`cargo install mdbook\``);
  if (status !== 0) fail('mdbook has failed');
}

function writeForLanguageModels(parts, pages) {
  const head = `# noex\n\n> ${ABOUT}\n\n`;
  let whole = head;
  for (const { name } of pages) {
    const text = read(`${BOOK}/src/${name}`);
    write(`${HTML}/${name}`, text);
    whole += `<!-- ${name} -->\n\n${text}\n`;
  }
  write(`${HTML}/llms-full.txt`, whole);

  const note = '[llms-full.txt](llms-full.txt) has all these pages in one file.\n\n';
  write(`${HTML}/llms.txt`, head + note + listParts(parts, '##'));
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
  if (options.some((option) => option !== '--open')) fail('the only option is --open');
  process.chdir(`${module.path}/..`);

  const parts = readParts();
  const pages = [{ path: INDEX, name: 'index.md' }, ...parts.flatMap((part) => part.pages)];
  fs.rmSync(BOOK, { recursive: true, force: true });
  fs.cpSync('docs/book', BOOK, { recursive: true });
  write(`${BOOK}/src/SUMMARY.md`, `# Summary\n\n[The guide](index.md)\n\n${listParts(parts, '#')}`);
  for (const page of pages) write(`${BOOK}/src/${page.name}`, withLinksOfBook(page, pages));

  runMdbook(options);
  writeForLanguageModels(parts, pages);

  const broken = pages.flatMap(brokenLinks);
  if (broken.length > 0) fail(`these links are broken:\n${broken.join('\n')}`);
  process.stdout.write(`${HTML}/index.html has ${pages.length} pages, and no broken link\n`);
}

main();
