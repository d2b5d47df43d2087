//! Separates the filters from criterion's options. Criterion checks the options.

/// The options of criterion whose value can be the next argument. A test compares them with its help.
const WITH_VALUE: [&str; 20] = [
    "-b",
    "-c",
    "-s",
    "--baseline",
    "--baseline-lenient",
    "--color",
    "--colour",
    "--confidence-level",
    "--format",
    "--load-baseline",
    "--measurement-time",
    "--noise-threshold",
    "--nresamples",
    "--output-format",
    "--plotting-backend",
    "--profile-time",
    "--sample-size",
    "--save-baseline",
    "--significance-level",
    "--warm-up-time",
];

#[derive(Default)]
pub(super) struct Arguments {
    /// With their values.
    options: Vec<String>,
    pub(super) filters: Vec<String>,
}

/// What criterion does with a selected benchmark.
pub(super) enum Mode {
    Measure,
    /// Runs it once.
    Test,
    List,
    /// Runs it for a profiler, without results.
    Profile,
    /// Compares stored results.
    Load,
}

impl Arguments {
    pub(super) fn parse(mut words: impl Iterator<Item = String>) -> Self {
        let mut arguments = Self::default();
        while let Some(word) = words.next() {
            if !word.starts_with('-') {
                arguments.filters.push(word);
            } else if takes_value(&word) {
                arguments.options.push(word);
                arguments.options.extend(words.next());
            } else {
                arguments.options.push(word);
            }
        }
        arguments
    }

    /// The same arguments with one regular expression, which matches what any of the filters matches.
    pub(super) fn with_one_filter(&self) -> Vec<String> {
        let any = self.filters.join("|");
        let mut words = vec![if self.has("--exact") { format!("^({any})$") } else { any }];
        words.extend(self.options.iter().filter(|option| *option != "--exact").cloned());
        words
    }

    pub(super) fn mode(&self) -> Mode {
        if self.has("--list") {
            Mode::List
        } else if self.has("--test") || !self.has("--bench") {
            Mode::Test
        } else if self.has("--profile-time") {
            Mode::Profile
        } else if self.has("--load-baseline") {
            Mode::Load
        } else {
            Mode::Measure
        }
    }

    fn has(&self, name: &str) -> bool {
        self.options.iter().any(|option| option.split('=').next() == Some(name))
    }
}

fn takes_value(option: &str) -> bool {
    // Short flags can precede a short option, as in `-ns main`.
    let last = format!("-{}", option[1..].trim_start_matches(['n', 'v']));
    WITH_VALUE.contains(&last.as_str())
}
