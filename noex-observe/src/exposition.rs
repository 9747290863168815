//! Pure: `Exposition`, which writes metrics in the Prometheus text format.

use std::fmt::Display;

/// Builds the text of all metrics. Each sample is added to the most recently started metric.
#[derive(Debug, Default)]
pub(crate) struct Exposition {
    pub(crate) text: String,
    name: &'static str,
}

impl Exposition {
    /// Begins a metric. It is a counter if its name ends with `_total`, and a gauge otherwise.
    pub(crate) fn metric(&mut self, name: &'static str, help: &str) -> &mut Self {
        let is_counter = name.ends_with("_total");
        self.begin(name, if is_counter { "counter" } else { "gauge" }, help)
    }

    pub(crate) fn histogram(&mut self, name: &'static str, help: &str) -> &mut Self {
        self.begin(name, "histogram", help)
    }

    /// Adds the only sample of a metric without labels.
    pub(crate) fn value(&mut self, value: impl Display) {
        self.sample(&[], value);
    }

    pub(crate) fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        self.part("", labels, value);
    }

    /// Adds a sample of a histogram, with a suffix such as `_sum`.
    pub(crate) fn part(&mut self, suffix: &str, labels: &[(&str, &str)], value: impl Display) {
        self.text.extend([self.name, suffix]);
        for (index, (label, text)) in labels.iter().enumerate() {
            let text = text
                .replace('\\', r"\\")
                .replace('"', "\\\"")
                .replace('\n', r"\n");
            self.text.push(if index == 0 { '{' } else { ',' });
            self.text.extend([label, "=\"", &text, "\""]);
        }
        if !labels.is_empty() {
            self.text.push('}');
        }
        self.text.extend([" ", &value.to_string(), "\n"]);
    }

    fn begin(&mut self, name: &'static str, kind: &str, help: &str) -> &mut Self {
        self.name = name;
        self.text += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped() {
        let mut out = Exposition::default();
        out.metric("m", "Help.")
            .sample(&[("a", "\"\\\n"), ("b", "")], 1);
        assert_eq!(out.text.lines().last(), Some(r#"m{a="\"\\\n",b=""} 1"#));
    }
}
