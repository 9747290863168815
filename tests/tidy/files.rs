//! `Files`: the text files of the repository.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use noex_testkit::repository;

fn is_text(extension: &OsStr) -> bool {
    ["rs", "md", "toml", "yaml"]
        .iter()
        .any(|text| extension == *text)
}

/// The text files of the repository, by path.
pub(crate) struct Files(pub(crate) BTreeMap<String, String>);

impl Files {
    pub(crate) fn read() -> Self {
        let mut files = Self(BTreeMap::new());
        files.add_folder(repository(), "");
        files
    }

    fn add_folder(&mut self, folder: &Path, prefix: &str) {
        for entry in fs::read_dir(folder).expect("the folder is readable") {
            let path = entry.expect("the folder is readable").path();
            let name = path.file_name().and_then(|name| name.to_str());
            let name = name.expect("names are UTF-8");
            let relative = format!("{prefix}{name}");
            if path.is_dir() && ![".git", "node_modules", "target"].contains(&name) {
                self.add_folder(&path, &format!("{relative}/"));
            } else if relative == ".ci/run" || path.extension().is_some_and(is_text) {
                let text = fs::read_to_string(&path).expect("the file is readable");
                self.0.insert(relative, text);
            }
        }
    }

    pub(crate) fn pages(&self) -> impl Iterator<Item = (&str, &str)> {
        let files = self.0.iter().filter(|(path, _)| path.ends_with(".md"));
        files.map(|(path, text)| (path.as_str(), text.as_str()))
    }

    pub(crate) fn rust(&self) -> impl Iterator<Item = (&str, &str)> {
        let files = self.0.iter().filter(|(path, _)| path.ends_with(".rs"));
        files.map(|(path, text)| (path.as_str(), text.as_str()))
    }
}

pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
}
