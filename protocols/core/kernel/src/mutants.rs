//! Seeded bugs: they prove that the tests detect what they claim to detect.
//!
//! A mutant is one wrong line beside the correct one. Mutants are compiled only with the feature `mutants` and activated by name
//! at run time, so that one build contains all of them. A name states the place and the bug: `"raft: quorum is half"`.
//! [`mutant!`](crate::mutant) inserts a mutant; without the feature, only the correct line remains.

#[cfg(feature = "mutants")]
mod switch {
    use std::sync::RwLock;

    static ACTIVE: RwLock<Option<&str>> = RwLock::new(None);

    /// Activates one mutant and deactivates all others; `None` deactivates all. The setting applies to the whole process.
    pub fn activate(mutant: Option<&'static str>) {
        *ACTIVE.write().expect("no thread panics while it holds this lock") = mutant;
    }

    /// Whether this mutant is active.
    #[must_use]
    pub fn active(mutant: &str) -> bool {
        *ACTIVE.read().expect("no thread panics while it holds this lock") == Some(mutant)
    }

    /// Asserts that `check` passes without a mutant, and that each of `mutants` makes it panic for a seed below `seeds_max`.
    pub fn assert_found(check: fn(u64), mutants: &[&'static str], seeds_max: u64) {
        check(0);
        for mutant in mutants {
            activate(Some(mutant));
            let is_found = (0..seeds_max).any(|seed| std::panic::catch_unwind(|| check(seed)).is_err());
            activate(None);
            assert!(is_found, "{mutant}: not found within {seeds_max} seeds");
        }
    }
}

#[cfg(feature = "mutants")]
pub use switch::{activate, active, assert_found};

/// Inserts a seeded bug, in one of three forms:
///
/// - `mutant!(right, "place: what is wrong", wrong)` is `right`, or `wrong` while the mutant is active.
/// - `mutant!("place: what is wrong", variable = wrong)` replaces the value of `variable` while the mutant is active.
/// - `mutant!("place: what is wrong", { … })` executes the block while the mutant is active.
///
/// The kernel's feature `mutants` decides whether these are compiled, in all crates.
///
/// A seeded bug takes one line. If it does not fit, the name is a constant of the calling crate's module `crate::mutants`, which also
/// holds longer wrong code. The calling crate's feature `mutants` then decides, and there are two more forms:
///
/// - `mutant!(NAME if condition, { … })` executes the block while the mutant is active and the condition holds.
/// - `mutant!(variable = function(…))` replaces the value by that of a function of the module, which asks which mutant is active.
#[cfg(feature = "mutants")]
#[macro_export]
#[expect(clippy::crate_in_macro_def, reason = "the module is that of the calling crate")]
macro_rules! mutant {
    ($name:ident $(if $when:expr)?, $wrong:block) => {
        #[cfg(feature = "mutants")]
        if $crate::mutants::active(crate::mutants::$name) $(&& $when)? $wrong;
    };
    ($name:ident, $variable:ident = $wrong:expr) => {
        #[cfg(feature = "mutants")]
        let $variable = if $crate::mutants::active(crate::mutants::$name) { $wrong } else { $variable };
    };
    ($variable:ident = $function:ident $arguments:tt) => {
        #[cfg(feature = "mutants")]
        let $variable = crate::mutants::$function $arguments;
    };
    ($right:expr, $name:ident, $wrong:expr) => {
        match () {
            #[cfg(feature = "mutants")]
            () if $crate::mutants::active(crate::mutants::$name) => $wrong,
            () => $right,
        }
    };
    ($name:literal, $wrong:block) => {
        if $crate::mutants::active($name) $wrong
    };
    ($name:literal, $variable:ident = $wrong:expr) => {
        let $variable = if $crate::mutants::active($name) { $wrong } else { $variable };
    };
    ($right:expr, $name:literal, $wrong:expr) => {
        if $crate::mutants::active($name) { $wrong } else { $right }
    };
}

/// A seeded bug in a build without the feature `mutants`: the correct value, or nothing.
#[cfg(not(feature = "mutants"))]
#[macro_export]
macro_rules! mutant {
    ($name:tt $(if $when:expr)?, $wrong:block) => {};
    ($name:tt, $variable:ident = $wrong:expr) => {};
    ($variable:ident = $function:ident $arguments:tt) => {};
    ($right:expr, $name:tt, $wrong:expr) => {
        $right
    };
}
