//! Delay, order, duplicates and rate of packets, with the options of `tc qdisc add … netem`.

use std::time::{Duration, Instant};

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Shape {
    delay: Duration,
    /// The maximum random deviation from the delay.
    jitter: Duration,
    /// The share of packets that are not delayed.
    reorder: f64,
    /// The share of packets that are sent twice.
    duplicate: f64,
    /// The share of packets with a wrong bit.
    corrupt: f64,
    /// The bandwidth, if it is limited.
    pub(crate) bytes_per_second: Option<f64>,
}

impl Shape {
    /// Parses words such as `delay 100000us 20000us reorder 5%`.
    pub(crate) fn parse(words: &[&str]) -> Option<Shape> {
        let mut shape = Shape::default();
        let mut words = words.iter().peekable();
        while let Some(word) = words.next() {
            match *word {
                "delay" => {
                    shape.delay = micros(words.next()?)?;
                    if let Some(jitter) = words.peek().and_then(|word| micros(word)) {
                        shape.jitter = jitter;
                        words.next();
                    }
                }
                "reorder" => shape.reorder = share(words.next()?)?,
                "duplicate" => shape.duplicate = share(words.next()?)?,
                "corrupt" => shape.corrupt = share(words.next()?)?,
                "rate" => {
                    let kbit: f64 = words.next()?.strip_suffix("kbit")?.parse().ok()?;
                    shape.bytes_per_second = Some(kbit * 1000.0 / 8.0);
                }
                _ => return None,
            }
        }
        Some(shape)
    }

    pub(crate) fn duplicates(&self) -> bool {
        rand::random::<f64>() < self.duplicate
    }

    pub(crate) fn corrupts(&self) -> bool {
        rand::random::<f64>() < self.corrupt
    }

    /// The time at which to release a packet that has passed the link at `due`.
    pub(crate) fn delayed(&self, due: Instant) -> Instant {
        if self.delay.is_zero() || rand::random::<f64>() < self.reorder {
            return due;
        }
        let deviation = self.jitter.mul_f64(2.0 * rand::random::<f64>());
        due + (self.delay + deviation).saturating_sub(self.jitter)
    }
}

fn micros(word: &str) -> Option<Duration> {
    word.strip_suffix("us")?
        .parse()
        .ok()
        .map(Duration::from_micros)
}

fn share(word: &str) -> Option<f64> {
    let percent: f64 = word.strip_suffix('%')?.parse().ok()?;
    Some(percent / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<Shape> {
        let words: Vec<&str> = text.split_whitespace().collect();
        Shape::parse(&words)
    }

    #[test]
    fn netem_options_are_parsed() {
        let shape = parse("delay 100000us 20000us reorder 5%").unwrap();
        assert_eq!(shape.delay, Duration::from_millis(100));
        assert_eq!(
            (shape.jitter, shape.reorder),
            (Duration::from_millis(20), 0.05)
        );
        assert_eq!(
            parse("rate 512kbit").unwrap().bytes_per_second,
            Some(64_000.0)
        );
        assert!(parse("delay soon").is_none() && parse("drop 5%").is_none());
    }

    #[test]
    fn a_delay_stays_within_its_jitter() {
        let shape = parse("delay 100000us 20000us").unwrap();
        let now = Instant::now();
        for _ in 0..1_000 {
            let delay = shape.delayed(now) - now;
            assert!((80..=120).contains(&delay.as_millis()), "{delay:?}");
        }
    }
}
