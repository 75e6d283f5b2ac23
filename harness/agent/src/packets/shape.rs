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
    /// Bytes per second. 0: no limit.
    rate: f64,
    /// When the last packet will have been sent, if there is a limit.
    busy_until: Option<Instant>,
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
                    shape.rate = kbit * 1000.0 / 8.0;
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

    /// The time at which to release a packet.
    pub(crate) fn due(&mut self, now: Instant, bytes: usize) -> Instant {
        let mut due = now;
        if self.rate > 0.0 {
            let start = self.busy_until.map_or(now, |until| until.max(now));
            due = start + Duration::from_secs_f64(bytes as f64 / self.rate);
            self.busy_until = Some(due);
        }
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
        assert_eq!(parse("rate 512kbit").unwrap().rate as u64, 64_000);
        assert!(parse("delay soon").is_none() && parse("drop 5%").is_none());
    }

    #[test]
    fn a_delay_stays_within_its_jitter() {
        let mut shape = parse("delay 100000us 20000us").unwrap();
        let now = Instant::now();
        for _ in 0..1_000 {
            let delay = shape.due(now, 100) - now;
            assert!((80..=120).contains(&delay.as_millis()), "{delay:?}");
        }
    }

    #[test]
    fn packets_queue_up_behind_a_rate_limit() {
        let mut shape = parse("rate 8kbit").unwrap();
        let now = Instant::now();
        let due = [500, 500, 1000].map(|bytes| (shape.due(now, bytes) - now).as_millis());
        assert_eq!(due, [500, 1000, 2000]);
    }
}
