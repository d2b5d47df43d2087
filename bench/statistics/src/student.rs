//! Student's t distribution, and the jackknife.

use std::f64::consts::FRAC_PI_2;

/// The probability that |t| is at most `t`, with at least one degree of freedom.
pub fn within(t: f64, freedom: usize) -> f64 {
    within_angle((t / (freedom as f64).sqrt()).atan(), freedom)
}

/// The half-width of an interval with this confidence, in standard errors.
pub fn quantile(confidence: f64, freedom: usize) -> f64 {
    let (mut low, mut high) = (0.0, FRAC_PI_2);
    for _ in 0..32 {
        let middle = f64::midpoint(low, high);
        *(if within_angle(middle, freedom) < confidence { &mut low } else { &mut high }) = middle;
    }
    high.tan() * (freedom as f64).sqrt()
}

/// The angle has a density that is proportional to `cos^(freedom - 1)`. Integration by parts gives a finite sum.
fn within_angle(angle: f64, freedom: usize) -> f64 {
    let ((sin, cos), odd) = (angle.sin_cos(), freedom % 2);
    let (mut sum, mut term) = if odd == 1 { (angle / FRAC_PI_2, sin * cos / FRAC_PI_2) } else { (0.0, sin) };
    for step in (2 + odd..=freedom).step_by(2) {
        sum += term;
        term *= cos * cos * (step - 1) as f64 / step as f64;
    }
    sum
}

/// The variance of an estimate, from its values without each part of the sample.
pub fn jackknife(without: &[f64]) -> f64 {
    let count = without.len() as f64;
    let mean = without.iter().sum::<f64>() / count;
    without.iter().map(|it| (it - mean).powi(2)).sum::<f64>() * (count - 1.0) / count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_those_of_the_tables() {
        for (confidence, freedom, t) in
            [(0.95, 1, 12.706), (0.95, 2, 4.303), (0.95, 5, 2.571), (0.99, 30, 2.750)]
        {
            assert!((quantile(confidence, freedom) - t).abs() < 1e-3, "{freedom}");
            assert!((within(t, freedom) - confidence).abs() < 1e-4, "{freedom}");
        }
    }
}
