//! `Keywords`: the values of libpq's keywords, from the address, its service and the environment.

use std::collections::BTreeMap;
use std::env::{self, VarError};
use std::str::FromStr;

use super::names::{VARIABLES, find};
use super::{other_clients, service_file, syntax};

/// Has no `Debug`, because it contains the password. Errors name keywords, but never quote values.
#[derive(Clone, Default)]
pub(crate) struct Keywords(BTreeMap<&'static str, String>);

impl Keywords {
    /// Reads a URL, or a string of `keyword=value`. The last value of a keyword wins.
    pub(crate) fn parse(address: &str) -> Result<Self, String> {
        let mut keywords = Self::default();
        let mut follows_password = false;
        for (name, value) in syntax::options(address)? {
            let (name, value) = match (&*name, &*value) {
                ("ssl", "true") => ("sslmode", "require"),
                ("requiressl", value) if value.starts_with('1') => ("sslmode", "require"),
                ("requiressl", _) => ("sslmode", "prefer"),
                ("keepalives_retries", value) => ("keepalives_count", value),
                other => other,
            };
            let Some(keyword) = find(name) else {
                // A value with `@` may be the end of a password, followed by the real host.
                if !value.contains('@') {
                    if other_clients::is_harmless(name) {
                        continue;
                    }
                    if let Some(remedy) = other_clients::remedy(name) {
                        return Err(format!("{name} is an option of Prisma: {remedy}"));
                    }
                }
                // The name may be a part of a password that is not quoted or escaped.
                if follows_password || value.contains('@') {
                    return Err(format!("an option is not known; {}", syntax::ESCAPE));
                }
                return Err(format!("unknown option {name:?}"));
            };
            // A password before the host of a URL ends at `@`, so no option is a part of it.
            follows_password |= address.contains("password") && keyword.ends_with("password");
            keywords.set(keyword, value);
        }
        Ok(keywords)
    }

    /// Adds the keywords that are still missing: from the service, and then from the environment.
    /// After an error, it has still added all that can be read.
    pub(crate) fn complete(&mut self) -> Result<(), String> {
        let service = self.add_service();
        let variables = self.add_variables(&VARIABLES.map(|(keyword, _)| keyword));
        if env::var("PGREQUIRESSL").is_ok_and(|value| value.starts_with('1')) {
            self.0.entry("sslmode").or_insert_with(|| "require".into());
        }
        service.and(variables)
    }

    /// Takes those of `keywords` that are still missing from the environment.
    pub(crate) fn add_variables(&mut self, keywords: &[&str]) -> Result<(), String> {
        let mut outcome = Ok(());
        for (keyword, variable) in VARIABLES {
            if self.0.contains_key(keyword) || !keywords.contains(&keyword) {
                continue;
            }
            match env::var(variable) {
                Ok(value) => self.set(keyword, value),
                Err(VarError::NotPresent) => {}
                Err(VarError::NotUnicode(_)) => outcome = Err(format!("{variable} is not UTF-8")),
            }
        }
        outcome
    }

    /// Sets a value. An empty one selects the default, whatever the environment says.
    pub(crate) fn set(&mut self, keyword: &'static str, value: impl Into<String>) {
        self.0.insert(keyword, value.into());
    }

    /// Returns the value, unless it is missing or empty.
    pub(crate) fn get(&self, keyword: &str) -> Option<&str> {
        let value = self.0.get(keyword)?;
        if value.is_empty() { None } else { Some(value) }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(keyword, value)| (*keyword, &**value))
    }

    /// Returns the elements of a value with commas. They can be empty.
    pub(crate) fn list(&self, keyword: &str) -> Vec<&str> {
        match self.get(keyword) {
            Some(value) => value.split(',').collect(),
            None => Vec::new(),
        }
    }

    pub(crate) fn number<T: FromStr>(&self, keyword: &str) -> Result<Option<T>, String> {
        let Some(value) = self.get(keyword) else {
            return Ok(None);
        };
        match value.trim().parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(format!("{} must be a number", Self::name(keyword))),
        }
    }

    /// Returns the meaning of the value, which must be one of `choices`.
    pub(crate) fn choice<T: Copy>(
        &self,
        keyword: &str,
        choices: &[(&str, T)],
    ) -> Result<Option<T>, String> {
        let Some(value) = self.get(keyword) else {
            return Ok(None);
        };
        for (name, meaning) in choices {
            if name.eq_ignore_ascii_case(value) {
                return Ok(Some(*meaning));
            }
        }
        let names = Vec::from_iter(choices.iter().map(|(name, _)| *name)).join(", ");
        Err(format!(
            "{}: noex supports only {names}",
            Self::name(keyword)
        ))
    }

    /// Fails if the keyword has a value that is not one of `supported`.
    pub(crate) fn allow_only(&self, keyword: &str, supported: &[&str]) -> Result<(), String> {
        if supported.is_empty() && self.get(keyword).is_some() {
            return Err(format!("{} is not supported", Self::name(keyword)));
        }
        let choices = Vec::from_iter(supported.iter().map(|value| (*value, ())));
        self.choice(keyword, &choices).map(drop)
    }

    /// Returns the keyword and its variable, for an error message.
    pub(crate) fn name(keyword: &str) -> String {
        match VARIABLES.iter().find(|(known, _)| *known == keyword) {
            Some((_, variable)) => format!("{keyword} ({variable})"),
            None => keyword.into(),
        }
    }

    fn add_service(&mut self) -> Result<(), String> {
        self.add_variables(&["service"])?;
        if let Some(service) = self.get("service") {
            for (keyword, value) in service_file::options(service)? {
                self.0.entry(keyword).or_insert(value);
            }
        }
        Ok(())
    }
}
