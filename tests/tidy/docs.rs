//! Checks that the README and the guide match the code, and that their links work.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use noex_testkit::repository;

use crate::files::{Files, words};

/// Commands that README.md tells its readers to run, and that `.ci/run` must run, too.
const COMMANDS: &[&str] = &[
    "cargo run --example cluster",
    "cargo short-test",
    "cargo test --workspace",
    "node scripts/book.cjs",
];

#[test]
fn the_readme_has_the_commands_that_ci_runs() {
    let files = Files::read();
    let readme = &files.0["README.md"];
    for command in COMMANDS {
        assert!(readme.contains(command), "README.md lacks `{command}`");
        assert!(
            files.0[".ci/run"].contains(command),
            ".ci/run lacks `{command}`"
        );
    }
}

#[test]
fn the_guide_lists_every_example() {
    let files = Files::read();
    let page = &files.0["docs/guide/recipes.md"];
    for (path, _) in files.rust() {
        let file = path.strip_prefix("examples/").unwrap_or_default();
        let name = file
            .strip_suffix("/main.rs")
            .or_else(|| file.strip_suffix(".rs"))
            .unwrap_or_default();
        if !name.is_empty() && !name.contains('/') {
            assert!(
                page.contains(&format!("--example {name}")),
                "recipes.md lacks the example `{name}`"
            );
        }
    }
}

/// Returns the items that a program of the guide imports from the crate. Those of `noex::job` don't
/// count: in the prelude, names such as `Job` and `Failure` would clash with those of users.
/// Nor does the module `testing`, which is only for tests.
fn imports(program: &str) -> Vec<&str> {
    let imports = program.split("use noex::").skip(1);
    let imports = imports.filter(|import| !import.starts_with("job::"));
    let imports = imports.filter_map(|import| Some(import.split_once(';')?.0));
    let items = imports.flat_map(|import| import.trim_matches(['{', '}']).split(','));
    items
        .map(str::trim)
        .filter(|item| !["", "prelude::*", "testing"].contains(item))
        .collect()
}

#[test]
fn items_that_several_programs_of_the_guide_need_are_in_the_prelude() {
    let files = Files::read();
    let mut counts = BTreeMap::new();
    let is_original = |path: &str| path.starts_with("docs/guide/") && !path.ends_with(".cs.md");
    for (_, page) in files.0.iter().filter(|(path, _)| is_original(path)) {
        for item in page.split("```rust").skip(1).flat_map(imports) {
            *counts.entry(item).or_insert(0) += 1;
        }
    }
    counts.retain(|_, programs| *programs > 1);
    assert_eq!(counts, BTreeMap::new(), "add them to `noex::prelude`");
}

/// Returns the attributes and the code of each Rust snippet of a page.
fn snippets(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let blocks = page.split("```rust").skip(1);
    blocks.filter_map(|rest| rest.split("```").next()?.split_once('\n'))
}

/// Returns `true` if `program` has these lines in a row, at any indentation.
fn is_part_of(code: &str, program: &str) -> bool {
    let unindented = |text: &str| Vec::from_iter(text.lines().map(str::trim)).join("\n");
    unindented(program).contains(&unindented(code))
}

/// Returns `true` if `code` is a part of a program that `src/guide.rs` runs as a doc test.
fn is_excerpt(files: &Files, code: &str) -> bool {
    files.rust().any(|(path, program)| {
        path.starts_with("tests/programs/guide/")
            && files.0["src/guide.rs"].contains(&format!("\"/{path}\""))
            && is_part_of(code, program)
    })
}

/// A snippet that can't run as a doc test is a copy of tested code, or a part of the program of a
/// chapter of the tutorial, which `scripts/tutorial.sh` runs.
#[test]
fn every_snippet_of_the_guide_is_compiled_and_run() {
    let files = Files::read();
    let copies = [
        // Its test needs two crates, so only `scripts/tutorial.sh` can compile it.
        "docs/guide/next-version.md",
        "examples/agents/session.rs",
        "examples/gateway/one_process.rs",
        "examples/traces/export.rs",
        "examples/traces/telemetry.rs",
        "tests/programs/store/sign_up.rs",
        "tests/real/stores/lists.rs",
        "tests/simulated/durable/recipes/approval.rs",
        "tests/simulated/durable/recipes/budget.rs",
        "tests/simulated/durable/recipes/debouncing.rs",
        "tests/simulated/durable/recipes/erasure.rs",
        "tests/simulated/durable/recipes/many_items.rs",
        "tests/simulated/durable/recipes/top_ten.rs",
        "tests/simulated/durable/recipes/urgent_work.rs",
        "tests/simulated/durable/recipes/websockets.rs",
        "tests/simulated/entities/listening.rs",
        "tests/programs/actix-web/src/main.rs",
        "tests/programs/newsletter.rs",
        "tests/programs/own_subscriber.rs",
        "tests/programs/visits.rs",
    ];
    let copies = copies.map(|path| &files.0[path]);
    let script = include_str!("../../scripts/tutorial.sh");
    for (path, page) in files
        .pages()
        .filter(|(path, _)| path.starts_with("docs/guide/"))
    {
        let is_included = files.0["src/guide.rs"].contains(&format!("(\"../{path}\")"));
        let is_chapter = script.contains(&path.replace("docs/guide/", "\nbegin "));
        let programs = snippets(page).filter(|(attributes, _)| *attributes == ",no_run");
        let program = programs.last().filter(|_| is_chapter && is_included);
        for (attributes, code) in snippets(page) {
            let is_doc_test = is_included && attributes.is_empty();
            let is_copy = copies.iter().any(|text| is_part_of(code, text))
                || is_excerpt(&files, code)
                || program.is_some_and(|(_, program)| is_part_of(code, program));
            assert!(is_doc_test || is_copy, "{path}: no test runs\n{code}");
        }
    }
}

/// A doc test only compiles these programs.
#[test]
fn the_tests_of_recipes_have_the_code_of_their_pages() {
    let files = Files::read();
    let page = &files.0["docs/guide/slow-work.md"];
    let console = snippets(page).find(|(attributes, _)| attributes.is_empty());
    let program = |name: &str| {
        let text = &files.0[&format!("tests/programs/guide/{name}.rs")];
        let (_comment, code) = text.split_once("\n\n").unwrap();
        code
    };
    for (code, test) in [
        (console.unwrap().1, "simulated/local/recipes/console"),
        (program("closed_channel"), "simulated/local/recipes/channel"),
        (program("echo_service"), "real/servers/acceptor"),
        (program("socket_client"), "real/servers/sockets"),
    ] {
        let is_run = files.0[&format!("tests/{test}.rs")].contains(code);
        assert!(is_run, "tests/{test}.rs lacks\n{code}");
    }
}

/// Returns the lines of a hunk that are marked with `sign`, or that are unchanged.
fn side_of_hunk(hunk: &str, sign: char) -> String {
    let lines = hunk.lines();
    Vec::from_iter(lines.filter_map(|line| line.strip_prefix([' ', sign]))).join("\n")
}

/// `scripts/tutorial.sh` compiles the versions before the last one.
#[test]
fn the_steps_of_the_gateway_have_their_stated_sizes_and_lead_to_the_example() {
    let files = Files::read();
    let page = &files.0["docs/guide/from-one-process.md"];
    let mut program = files.0["examples/gateway/one_process.rs"].clone();
    let mut sizes = page.lines().filter(|line| line.contains("](#step-"));
    for diff in between(page, "```diff\n", '`') {
        for hunk in diff.split("\n\n") {
            let old = side_of_hunk(hunk, '-');
            assert_eq!(program.matches(&old).count(), 1, "{hunk}");
            program = program.replace(&old, &side_of_hunk(hunk, '+'));
        }
        let count = |sign| diff.lines().filter(|line| line.starts_with(sign)).count();
        let size = format!("| {} | {} |", count('-'), count('+'));
        assert!(sizes.next().unwrap().ends_with(&size), "{size}");
    }
    assert_eq!(program, files.0["examples/gateway/main.rs"]);
}

/// `scripts/tutorial.sh` runs the programs of README.md, and so those of the crate's documentation.
#[test]
fn the_documentation_of_the_crate_has_the_programs_of_the_readme() {
    let files = Files::read();
    let documentation = files.0["src/lib.rs"].replace("//!", "");
    for (_, program) in snippets(&files.0["README.md"]) {
        assert!(
            is_part_of(program, &documentation),
            "src/lib.rs lacks\n{program}"
        );
    }
}

/// Returns the parts of `text` that are between `start` and the next `end`.
fn between<'a>(text: &'a str, start: &'a str, end: char) -> impl Iterator<Item = &'a str> {
    let parts = text.split(start).skip(1);
    parts.filter_map(move |rest| Some(rest.split_once(end)?.0))
}

fn without_code_blocks(page: &str) -> String {
    page.split("```").step_by(2).collect()
}

/// Whether a heading of the page has this anchor, by the rules of GitHub.
fn has_anchor(page: &str, anchor: &str) -> bool {
    let prose = without_code_blocks(page);
    let mut headings = prose.lines().filter(|line| line.starts_with('#'));
    headings.any(|heading| {
        let mut title = heading.trim_start_matches(['#', ' ']).to_lowercase();
        title.retain(|letter| letter.is_alphanumeric() || " -_".contains(letter));
        title.replace(' ', "-") == anchor
    })
}

fn resolves(page: &str, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let mut target = repository().join(page);
    if !file.is_empty() {
        target.set_file_name(file);
    }
    if anchor.is_empty() {
        return target.exists();
    }
    fs::read_to_string(target).is_ok_and(|text| has_anchor(&text, anchor))
}

#[test]
fn relative_links_lead_to_files_and_headings_that_exist() {
    assert!(!resolves("README.md", "no-such-file.md"));
    assert!(!resolves("README.md", "STYLE.md#no-such-heading"));
    let mut broken = Vec::new();
    for (path, page) in Files::read().pages() {
        let prose = without_code_blocks(page);
        let links = between(&prose, "](", ')').filter(|link| !link.contains(':'));
        let links = links.filter(|link| !resolves(path, link));
        broken.extend(links.map(|link| format!("{path}: {link}")));
    }
    assert_eq!(broken, [""; 0]);
}

/// A git host would show the lines that rustdoc hides.
#[test]
fn no_snippet_of_the_guide_has_hidden_lines() {
    let files = Files::read();
    for (path, page) in files
        .pages()
        .filter(|(path, _)| path.starts_with("docs/guide/"))
    {
        for line in snippets(page).flat_map(|(_, code)| code.lines()) {
            let is_hidden = line.split_whitespace().next() == Some("#");
            assert!(!is_hidden, "{path}: show an excerpt of a program instead");
        }
    }
}

const INDEX: &str = "docs/guide/README.md";

/// The book only has the pages that the index lists.
#[test]
fn the_index_lists_each_page_of_the_guide_once_by_its_title() {
    let files = Files::read();
    for (path, page) in files.pages().filter(|(path, _)| *path != INDEX) {
        if let Some(file) = path.strip_prefix("docs/guide/") {
            let title = between(page, "# ", '\n').next().unwrap();
            let item = format!("\n- [{title}]({file})");
            assert_eq!(files.0[INDEX].matches(&item).count(), 1, "{item}");
        }
    }
}
/// The design pages are for maintainers, and the API documentation does not include them.
#[test]
fn no_page_of_the_guide_links_to_a_design_page() {
    let files = Files::read();
    let paths: Vec<_> = files
        .pages()
        .filter(|(path, page)| path.starts_with("docs/guide/") && page.contains("../design"))
        .map(|(path, _)| path)
        .collect();
    assert!(paths.is_empty(), "{paths:?} link to docs/design");
}

/// Returns the variables that the library and the CLI read by their full names.
fn variables(files: &Files) -> BTreeSet<String> {
    let sources = files.rust().filter(|(path, _)| {
        let is_crate = path.starts_with("noex-") && path.contains("/src/");
        let is_for_tests = path.contains("tests");
        (is_crate || path.starts_with("src/")) && !is_for_tests
    });
    sources
        .filter_map(|(_, text)| text.split("#[cfg(test)]\nmod tests {").next())
        .flat_map(|code| between(code, "\"NOEX_", '"'))
        .filter(|name| !name.is_empty() && words(name).count() == 1)
        .map(|name| format!("NOEX_{name}"))
        .collect()
}

#[test]
fn the_configuration_page_has_every_field_variable_feature_and_macro_argument() {
    let files = Files::read();
    let mut names = variables(&files);

    let source = &files.0["noex-cluster/src/config/fields.rs"];
    let source: String = source.split_whitespace().collect();
    let fields = between(&source, "field(\"", '"').chain(between(&source, "secret(\"", '"'));
    let fields: BTreeSet<&str> = fields.collect();
    assert!(source.contains(&format!("[Field;{}]", fields.len())));
    for field in fields {
        names.extend([field.to_owned(), format!("NOEX_{}", field.to_uppercase())]);
    }

    let manifest = files.0["Cargo.toml"].lines();
    let features = manifest.skip_while(|line| *line != "[features]");
    let features = features.take_while(|line| !line.is_empty());
    names.extend(features.filter_map(|line| Some(line.split_once(" = [")?.0.to_owned())));
    names.remove("default");

    let arms = files.0["noex-macros/src/server/arguments.rs"].lines();
    let arms = arms.filter_map(|line| line.trim().strip_prefix('"')?.split_once("\" =>"));
    names.extend(arms.map(|(argument, _)| argument.to_owned()));

    for known in ["NOEX_STORE", "postgres", "movable"] {
        assert!(names.contains(known), "this test no longer finds `{known}`");
    }
    for cell in between(&files.0["docs/guide/configuration.md"], "| `", '`') {
        names.remove(words(cell).next().unwrap_or_default());
    }
    assert_eq!(names, BTreeSet::new(), "add them to configuration.md");
}

/// Case, punctuation and the targets of links don't count, and `…` stands for any text.
#[test]
fn the_rules_that_a_search_quotes_are_in_the_guide() {
    let plain = |text: &str| {
        let parts = text.split(['(', ')']).filter(|part| !part.contains(".md"));
        String::from_iter(parts.flat_map(words)).to_lowercase()
    };
    let files = Files::read();
    let rules = files.0["src/testing/explore/rules.rs"].split(": &str =");
    let rules = Vec::from_iter(rules.skip(1));
    assert!(!rules.is_empty());
    for rule in rules {
        let (rule, _) = rule.split_once("\";").unwrap();
        let (page, quotation) = rule
            .trim_start_matches([' ', '\n', '"'])
            .split_once(':')
            .unwrap();
        let text = plain(&files.0[&format!("docs/guide/{page}")]);
        for part in quotation.split(['…', ':']) {
            assert!(text.contains(&plain(part)), "{page} lacks `{part}`");
        }
    }
}
