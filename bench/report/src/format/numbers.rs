//! Numbers in short form: three significant digits and a unit.

/// Stands for a number that could not be measured.
pub const ABSENT: &str = "–";

/// Two-sided normal quantile of 95 %.
pub const Z_95: f64 = 1.96;

/// Suffixes for powers of a thousand.
const THOUSANDS: [&str; 5] = ["", "k", "M", "G", "T"];
/// Units of time, from nanoseconds up, in steps of a thousand. Longer times stay in seconds.
const NANOSECONDS: [&str; 4] = [" ns", " µs", " ms", " s"];
/// Units of size, from bytes up, in steps of a thousand.
const BYTES: [&str; 5] = [" B", " kB", " MB", " GB", " TB"];

/// A count or a rate: `0.094`, `2.31`, `12.3k`, `1.20M`.
pub fn count(value: f64) -> String {
    scaled(value, &THOUSANDS)
}

/// A duration: `850 ns`, `184 µs`, `2.41 ms`.
pub fn nanoseconds(value: f64) -> String {
    scaled(value, &NANOSECONDS)
}

/// A size: `256 B`, `1.20 kB`.
pub fn bytes(value: f64) -> String {
    scaled(value, &BYTES)
}

/// The value of a plan's parameter as people type it: a whole number of KiB or MiB has that unit.
pub(crate) fn as_typed(parameter: &str, value: &str) -> String {
    let size = value.parse::<u64>().ok().filter(|size| *size > 0 && parameter.contains("bytes"));
    match size {
        Some(size) if size.is_multiple_of(1 << 20) => format!("{} MiB", size >> 20),
        Some(size) if size.is_multiple_of(1 << 10) => format!("{} KiB", size >> 10),
        Some(size) => format!("{size} B"),
        None => value.to_owned(),
    }
}

/// A ratio: `0.45×`, `2.10×`, `18.3×`.
pub fn ratio(value: f64) -> String {
    if value < 9.995 { format!("{value:.2}×") } else { three_digits(value) + "×" }
}

/// A range. A unit that both ends share is written once: `170–190 µs`, `980 ns–1.20 µs`. Empty if both ends look the same.
pub fn range(min: f64, max: f64, form: fn(f64) -> String) -> String {
    let (min, max) = (form(min), form(max));
    let unit =
        |text: &str| text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.' || c == '-').to_owned();
    if min == max {
        return String::new();
    }
    let min = if unit(&min) == unit(&max) { min.trim_end_matches(&unit(&max)) } else { &min };
    format!("{min}–{max}")
}

/// A share of 1 in percent: `0.312 %`.
pub fn percent(share: f64) -> String {
    format!("{:.3} %", share * 100.0)
}

/// Wilson's interval of a share of events among trials, for the normal quantile `z`. It is valid for few or no events, too.
pub fn wilson(events: u64, trials: u64, z: f64) -> (f64, f64) {
    if trials == 0 {
        return (0.0, 1.0);
    }
    let (n, p) = (trials as f64, events as f64 / trials as f64);
    let middle = p + z * z / (2.0 * n);
    let half = z * (p * (1.0 - p) / n + z * z / (4.0 * n * n)).sqrt();
    let scale = 1.0 + z * z / n;
    (((middle - half) / scale).max(0.0), ((middle + half) / scale).min(1.0))
}

/// The value in the given form, or [`ABSENT`].
pub(crate) fn or_absent(value: Option<f64>, form: fn(f64) -> String) -> String {
    value.filter(|value| value.is_finite()).map_or_else(|| ABSENT.to_owned(), form)
}

fn scaled(value: f64, units: &[&str]) -> String {
    let mut scaled = value;
    let mut unit = 0;
    // 999.5 would be rounded to 1000, which belongs to the next unit.
    while scaled.abs() >= 999.5 && unit + 1 < units.len() {
        scaled /= 1000.0;
        unit += 1;
    }
    three_digits(scaled) + units[unit]
}

/// Three significant digits. A whole number below 1000 has no decimals, and a small number has at most three.
fn three_digits(value: f64) -> String {
    if value.fract() == 0.0 && value.abs() < 100.0 {
        return format!("{value:.0}");
    }
    match value.abs() {
        size if size >= 99.95 => format!("{value:.0}"),
        size if size >= 9.995 => format!("{value:.1}"),
        size if size >= 0.9995 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_printed_number_can_be_typed_back(digits in 0..10_000_u64, power in 0..10_u32, share in 0.0..=1.0_f64) {
            let value = (digits * 10_u64.pow(power)) as f64;
            let is_near = |read: f64, value: f64| (read - value).abs() <= (value * 0.005).max(0.000_501);
            prop_assert!(is_near(qlab_input::count(&count(value))? as f64, value));
            prop_assert!(is_near(qlab_input::rate(&count(value * share))?, value * share));
            prop_assert!(is_near(qlab_input::size(&bytes(value))? as f64, value));
            prop_assert!(is_near(qlab_input::duration(&nanoseconds(value))?.as_nanos() as f64, value));
            prop_assert!(is_near(qlab_input::share(&percent(share))?, share));
        }
    }

    #[test]
    fn numbers_have_three_digits_and_a_unit() {
        let written =
            [0.0, 0.0941, 1.0, 2.3149, 9.996, 64.0, 99.96, 999.4, 999.6, 12_345.0, 999_600.0, 1.2e6]
                .map(count);
        assert_eq!(written.join(" "), "0 0.094 1 2.31 10.0 64 100 999 1.00k 12.3k 1.00M 1.20M");
        let times = [850.0, 184_499.0, 2_410_000.0, 1.5e9, 6.0e12].map(nanoseconds);
        assert_eq!(times.join(", "), "850 ns, 184 µs, 2.41 ms, 1.50 s, 6000 s");
        assert_eq!(
            (bytes(256.0), bytes(1204.0), ratio(0.4512)),
            ("256 B".into(), "1.20 kB".into(), "0.45×".into())
        );
    }

    #[test]
    fn a_range_shows_a_common_unit_once() {
        assert_eq!(range(170_000.0, 190_000.0, nanoseconds), "170–190 µs");
        assert_eq!(range(980.0, 1_200.0, nanoseconds), "980 ns–1.20 µs");
        assert_eq!(range(10_200.0, 11_200.0, count), "10.2–11.2k");
        assert_eq!(range(2.0, 3.0, count), "2–3");
        assert_eq!(range(1.0001, 1.0002, count), "");
    }

    #[test]
    fn numbers_that_were_not_measured_are_shown_as_a_dash() {
        assert_eq!(or_absent(None, count), "–");
        assert_eq!(or_absent(Some(f64::NAN), count), "–");
        assert_eq!(or_absent(Some(f64::INFINITY), nanoseconds), "–");
    }
}
