//! The number at the start of a value, without rounding.

/// Characters that group digits wherever they are used.
const GROUP_MARKS: [char; 6] = ['_', '\'', ' ', '\u{a0}', '\u{2009}', '\u{202f}'];

/// `digits` times ten to the power of `exponent`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decimal {
    digits: u128,
    exponent: i32,
}

impl Decimal {
    /// Splits a text into its first number and what follows. Blanks around both are removed. An error is the fault in words:
    /// `form` if the text does not begin with a number.
    pub(crate) fn split<'a>(text: &'a str, form: &str) -> Result<(Self, &'a str), String> {
        let text = text.trim();
        if text.starts_with(['-', '−']) {
            return Err("is negative".into());
        }
        let text = text.strip_prefix('+').unwrap_or(text);
        let is_part = |c: char| c.is_ascii_digit() || c == '.' || c == ',' || GROUP_MARKS.contains(&c);
        let (mantissa, rest) = text.split_at(text.find(|c| !is_part(c)).unwrap_or(text.len()));
        let mantissa = mantissa.trim_end();
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = ungrouped(whole, form)? + fraction;
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(form.into());
        }
        if let Some((before, after)) = mantissa.split_once(',')
            && after.len() == 3
            && !["", "B"].contains(&rest.trim())
        {
            return Err(format!("is ambiguous: write {before}{after} or {before}.{after} before the unit"));
        }
        let too_long = || "has too many digits".to_owned();
        let (exponent, rest) = exponent(rest).ok_or_else(too_long)?;
        let places = i16::try_from(fraction.len()).map_err(|_| too_long())?;
        let digits = digits.parse().map_err(|_| too_long())?;
        Ok((Self { digits, exponent: i32::from(exponent) - i32::from(places) }, rest.trim_start()))
    }

    /// This number of units; `None` if that has too many digits.
    pub(crate) fn times(self, unit: u64) -> Option<Self> {
        Some(Self { digits: self.digits.checked_mul(unit.into())?, ..self })
    }

    /// A hundredth of this number.
    pub(crate) const fn percent(self) -> Self {
        Self { exponent: self.exponent - 2, ..self }
    }

    /// Whether it has no fraction.
    pub(crate) fn is_whole(self) -> bool {
        let power = 10_u128.checked_pow(self.exponent.unsigned_abs());
        self.digits == 0 || self.exponent >= 0 || power.is_some_and(|power| self.digits.is_multiple_of(power))
    }

    /// Its whole part; `None` if that is too large.
    pub(crate) fn whole(self) -> Option<u64> {
        let power = 10_u128.checked_pow(self.exponent.unsigned_abs());
        match self.exponent {
            _ if self.digits == 0 => Some(0),
            0.. => self.digits.checked_mul(power?)?.try_into().ok(),
            _ => power.map_or(0, |power| self.digits / power).try_into().ok(),
        }
    }

    /// The nearest floating-point number; `None` if it is too large.
    pub(crate) fn real(self) -> Option<f64> {
        format!("{}e{}", self.digits, self.exponent).parse().ok().filter(|real: &f64| real.is_finite())
    }
}

/// The digits before the point. Marks other than `_` must divide them into thousands.
fn ungrouped(whole: &str, form: &str) -> Result<String, String> {
    let whole = whole.replace('_', "");
    let groups: Vec<&str> = whole.split(|c| c == ',' || GROUP_MARKS.contains(&c)).collect();
    match groups[..] {
        [_] => Ok(whole),
        _ if are_thousands(&groups) => Ok(groups.concat()),
        [before, after] if whole.contains(',') && !before.is_empty() && !after.is_empty() => {
            Err(format!("has a comma: write one number, with a point as in {before}.{after}"))
        }
        _ => Err(form.into()),
    }
}

/// Whether these are the groups of a number that is divided into thousands.
pub(crate) fn are_thousands(groups: &[&str]) -> bool {
    let [first, others @ ..] = groups else { return false };
    (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && !others.is_empty()
        && others.iter().all(|group| group.len() == 3)
        && groups.iter().all(|group| group.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The power of ten at the start of `text`, 0 if there is none, and what follows it. `None` if it is too large.
fn exponent(text: &str) -> Option<(i16, &str)> {
    let signed = text.strip_prefix(['e', 'E']).unwrap_or_default();
    let unsigned = signed.strip_prefix(['+', '-']).unwrap_or(signed);
    let rest = unsigned.trim_start_matches(|c: char| c.is_ascii_digit());
    if rest.len() == unsigned.len() {
        return Some((0, text));
    }
    Some((signed[..signed.len() - rest.len()].parse().ok()?, rest))
}
