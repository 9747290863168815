//! Turns the pages of `docs/guide/` into modules, so that rustdoc shows them.
//!
//! The pages link to each other by their file names, which don't exist in the generated HTML, so
//! `include_str!` is not enough. A build script could change the links too, but it would run in the
//! build of each user.

use std::path::PathBuf;
use std::{env, fs, io};

use proc_macro2::TokenStream;
use quote::{format_ident, quote};

const FOLDER: &str = "docs/guide";
const INDEX: &str = "README.md";
const FENCE: &str = "```";

/// The modules of pages that no longer exist, each with the module that has its contents now.
const MOVED: &[(&str, &str)] = &[
    ("durable_state_in_depth", "placement"),
    ("entities_in_depth", "placement"),
    ("processes", "servers"),
    ("supervision_in_depth", "supervision"),
];

/// Returns the module `guide`, with the index as its documentation, and a module for each other page.
pub(crate) fn expand() -> io::Result<TokenStream> {
    let folder = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default()).join(FOLDER);
    let read = |file: &str| fs::read_to_string(folder.join(file)).map(|page| for_rustdoc(&page));
    let mut pages = TokenStream::new();
    for entry in fs::read_dir(&folder)? {
        let file = entry?.file_name().to_string_lossy().into_owned();
        if let Some(name) = module_of(&file) {
            let name = format_ident!("{name}");
            let text = read(&file)?;
            pages.extend(quote! { #[doc = #text] pub mod #name {} });
        }
    }
    for (old, new) in MOVED {
        let name = format_ident!("{old}");
        let text = format!("This page is now a part of [`{new}`](crate::guide::{new}).");
        pages.extend(quote! { #[doc = #text] pub mod #name {} });
    }
    let index = read(INDEX)?;
    Ok(quote! { #[doc = #index] pub mod guide { #pages } })
}

/// Returns `None` for the index, and for a file that is no page of the guide.
fn module_of(file: &str) -> Option<String> {
    let stem = file.strip_suffix(".md")?;
    let is_page = stem.starts_with(char::is_lowercase) && !stem.contains('/');
    if is_page {
        Some(stem.replace(['-', '.'], "_"))
    } else {
        None
    }
}

fn for_rustdoc(page: &str) -> String {
    // rustdoc does not copy images.
    let page: String = page
        .split_inclusive('\n')
        .filter(|line| !line.starts_with("<img "))
        .collect();
    let mut parts: Vec<String> = page.split(FENCE).map(String::from).collect();
    for prose in parts.iter_mut().step_by(2) {
        *prose = replace_links(prose);
    }
    parts.join(FENCE)
}

fn replace_links(mut prose: &str) -> String {
    let mut result = String::new();
    while let Some((before, after)) = prose.split_once("](") {
        result.push_str(before);
        let is_code = result.matches('`').count() % 2 == 1;
        if !is_code
            && let Some(start) = result.rfind('[')
            && let Some((target, rest)) = after.split_once(')')
        {
            let text = result.split_off(start);
            if result.ends_with('!') && target.starts_with("../") {
                result.pop();
                result.push_str("Picture: ");
            }
            result.push_str(&link(&text[1..], target));
            prose = rest;
        } else {
            result.push_str("](");
            prose = after;
        }
    }
    result + prose
}

/// A link to a page becomes a link to its module. Other files have no URL, so their path is shown.
fn link(text: &str, target: &str) -> String {
    let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    if file.is_empty() || file.contains(':') {
        return format!("[{text}]({target})");
    }
    if file == INDEX {
        return format!("[{text}](crate::guide{anchor})");
    }
    if let Some(module) = module_of(file) {
        return format!("[{text}](crate::guide::{module}{anchor})");
    }

    let mut path: Vec<&str> = FOLDER.split('/').collect();
    for part in file.split('/') {
        match part {
            ".." => {
                path.pop();
            }
            _ => path.push(part),
        }
    }

    let path = format!("`{}`", path.join("/"));
    if text == path {
        return path;
    }
    format!("{text} ({path} in the repository)")
}

#[cfg(test)]
mod tests {
    use super::for_rustdoc;

    #[test]
    fn links_to_pages_lead_to_their_modules() {
        assert_eq!(
            for_rustdoc("[a\nb](first-server.md#names), [c](README.md#in-depth), [d](x.cs.md)."),
            "[a\nb](crate::guide::first_server#names), [c](crate::guide#in-depth), \
             [d](crate::guide::x_cs)."
        );
    }

    #[test]
    fn links_to_other_files_become_their_paths() {
        assert_eq!(
            for_rustdoc("[`examples/a`](../../examples/a), [b](../b.md#c)\n<img src=\"../d\">\n"),
            "`examples/a`, b (`docs/b.md` in the repository)\n"
        );
        assert_eq!(
            for_rustdoc("![a](../a.png)"),
            "Picture: a (`docs/a.png` in the repository)"
        );
    }

    #[test]
    fn code_urls_and_anchors_stay_as_they_are() {
        let page = "`a[0](b.md)` [c](https://docs.rs/c.md) [d](#e)\n```rust\nf[0](g.md);\n```\n";
        assert_eq!(for_rustdoc(page), page);
    }
}
