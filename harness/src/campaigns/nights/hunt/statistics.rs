//! Statistics for small samples, in which some runs never find the bug.

/// The probability in each tail of the confidence interval.
const TAIL: f64 = 0.025;

/// Returns the exact 95 % confidence interval of a rate (Clopper and Pearson, 1934).
pub(super) fn interval(hits: usize, runs: usize) -> (f64, f64) {
    (1.0 - upper_bound(runs - hits, runs), upper_bound(hits, runs))
}

/// Bisects for the rate at which the probability of at most `hits` hits is [`TAIL`].
fn upper_bound(hits: usize, runs: usize) -> f64 {
    let (mut low, mut high) = (0.0, 1.0);
    for _ in 0..40 {
        let rate = f64::midpoint(low, high);
        if probability_of_at_most(hits, runs, rate) > TAIL { low = rate } else { high = rate }
    }
    high
}

/// The binomial CDF. The terms are computed in log space, because they can underflow `f64`.
fn probability_of_at_most(hits: usize, runs: usize, rate: f64) -> f64 {
    let mut term = runs as f64 * (1.0 - rate).ln();
    let mut sum = term.exp();
    for count in 1..=hits {
        term += ((runs - count + 1) as f64 / count as f64 * rate / (1.0 - rate)).ln();
        sum += term.exp();
    }
    sum
}

/// Returns the median time to detection. A run that missed the bug counts as slower than all others, so the median
/// exists only if most runs found the bug.
pub(super) fn median(mut finds: Vec<f64>, runs: usize) -> Option<f64> {
    finds.sort_by(f64::total_cmp);
    Some(f64::midpoint(*finds.get(runs / 2)?, finds[(runs - 1) / 2]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_agree_with_published_tables() {
        for (hits, runs, expected) in [
            (0, 10, "0.000 0.308"),
            (5, 10, "0.187 0.813"),
            (20, 20, "0.832 1.000"),
            (500, 1000, "0.469 0.531"),
            // Without runs, any rate is possible.
            (0, 0, "0.000 1.000"),
        ] {
            let (low, high) = interval(hits, runs);
            assert_eq!(format!("{low:.3} {high:.3}"), expected);
        }
    }

    #[test]
    fn runs_without_a_find_count_in_the_median() {
        let finds = || vec![9.0, 1.0, 3.0];
        // A run without a find counts as infinitely slow. With six runs, the middle touches such a run.
        assert_eq!(
            [3, 4, 5, 6].map(|runs| median(finds(), runs)),
            [Some(3.0), Some(6.0), Some(9.0), None]
        );
    }
}
