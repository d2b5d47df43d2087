//! Numbers of any length, in a canonical form.

/// Maximum number of zeros between the digits and the decimal point. Beyond it a decimal is written with an exponent.
const ZEROS_MAX: i64 = 20;

/// The name in EDN of a number that is not finite. JSON has none, but Python and JavaScript write these.
pub(crate) fn not_finite(text: &str) -> Option<&'static str> {
    match text {
        "##NaN" | "NaN" => Some("##NaN"),
        "##Inf" | "Infinity" => Some("##Inf"),
        "##-Inf" | "-Infinity" => Some("##-Inf"),
        _ => None,
    }
}

/// The canonical form of a finite number, which is valid JSON; `None` if the text is no number of JSON or EDN.
///
/// Whole numbers have neither a decimal point nor an exponent. All others have a decimal point, even if they do not need it:
/// `1e3` is the decimal `1000.0`, not the whole number 1000.
pub(crate) fn canonical(text: &str) -> Option<String> {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let exact = digits.strip_suffix('M');
    let (number, exponent) = match exact.unwrap_or(digits).split_once(['e', 'E']) {
        Some((number, exponent)) => (number, Some(exponent)),
        None => (exact.unwrap_or(digits), None),
    };
    let (whole, fraction) = match number.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (number, None),
    };
    if exact.is_none() && exponent.is_none() && fraction.is_none() {
        let whole = whole.strip_suffix('N').unwrap_or(whole);
        return is_whole(whole).then(|| if whole == "0" { "0".to_owned() } else { format!("{sign}{whole}") });
    }
    let fraction = fraction.unwrap_or("");
    if !is_whole(whole) || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let point = whole.len() as i64;
    decimal(sign, &format!("{whole}{fraction}"), point.checked_add(parse_exponent(exponent)?)?)
}

fn is_whole(digits: &str) -> bool {
    let has_leading_zero = digits.len() > 1 && digits.starts_with('0');
    !digits.is_empty() && !has_leading_zero && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn parse_exponent(exponent: Option<&str>) -> Option<i64> {
    exponent.map_or(Some(0), |exponent| exponent.parse().ok())
}

/// The decimal `0.digits` · 10^`point`.
fn decimal(sign: &str, digits: &str, point: i64) -> Option<String> {
    let significant = digits.trim_start_matches('0');
    let point = point.checked_sub((digits.len() - significant.len()) as i64)?;
    let significant = significant.trim_end_matches('0');
    let count = significant.len() as i64;
    Some(match point {
        _ if count == 0 => "0.0".to_owned(),
        ..=0 if point >= -ZEROS_MAX => {
            format!("{sign}0.{:0>width$}", significant, width = (count - point) as usize)
        }
        1.. if point < count => {
            let (whole, fraction) = significant.split_at(point as usize);
            format!("{sign}{whole}.{fraction}")
        }
        1.. if point - count <= ZEROS_MAX => {
            format!("{sign}{:0<width$}.0", significant, width = point as usize)
        }
        _ => {
            let (first, rest) = significant.split_at(1);
            let rest = if rest.is_empty() { "0" } else { rest };
            format!("{sign}{first}.{rest}e{}", point.checked_sub(1)?)
        }
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(text: &str) -> String {
        canonical(text).unwrap_or_else(|| panic!("{text} is a number"))
    }

    #[test]
    fn equal_numbers_have_one_canonical_form() {
        let cases = [
            (&["0", "-0", "+0", "0N"][..], "0"),
            (&["7", "+7", "7N"], "7"),
            (&["-18446744073709551617"], "-18446744073709551617"),
            (&["1.5", "1.50", "15e-1", "0.15E+1", "1.5M", "15.0e-1"], "1.5"),
            (&["1000.0", "1e3", "1.0e3", "1000M"], "1000.0"),
            (&["0.0", "-0.0", "0e9", "0M"], "0.0"),
            (&["0.001", "1e-3"], "0.001"),
            (&["1e30", "10e29"], "1.0e30"),
            (&["-12.5e-40"], "-1.25e-39"),
        ];
        for (texts, form) in cases {
            texts.iter().for_each(|text| assert_eq!(written(text), form, "{text}"));
        }
    }

    #[test]
    fn invalid_numbers_have_no_canonical_form() {
        for text in
            ["", "-", "+", "01", "1.x", "x", "1e", "1e99999999999999999999", "1/2", ".5", "0x1", "1NN", "--1"]
        {
            assert_eq!(canonical(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn the_canonical_form_is_stable_and_parses_to_the_same_float(text in "-?(0|[1-9][0-9]{0,30})(\\.[0-9]{1,30})?(e-?[0-9]{1,2})?") {
            let form = written(&text);
            prop_assert_eq!(written(&form), form.clone());
            let (float, other): (f64, f64) = (text.parse().unwrap(), form.parse().unwrap());
            prop_assert!(float == other, "{} became {}", text, form);
            prop_assert!(serde_json::from_str::<serde_json::Value>(&form).is_ok());
        }
    }
}
