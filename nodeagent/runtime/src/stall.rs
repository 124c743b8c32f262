//! How long processes waited for CPU, memory or disks: the kernel's pressure stall information. Pure.

/// Shares of the last seconds, in hundredths of a percent, and the sum since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Waited {
    /// Of the last 10 seconds.
    pub avg10: u32,
    /// Of the last minute.
    pub avg60: u32,
    /// Of the last 5 minutes.
    pub avg300: u32,
    /// Microseconds.
    pub total: u64,
}

/// For one resource.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stall {
    /// While at least one process waited.
    pub some: Waited,
    /// While all of them waited.
    pub full: Waited,
}

/// For all three; `None` where the kernel does not say.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stalls {
    /// CPUs.
    pub cpu: Option<Stall>,
    /// Memory.
    pub memory: Option<Stall>,
    /// Disks.
    pub io: Option<Stall>,
}

impl Stall {
    /// Reads `cpu.pressure` and the like.
    pub fn parse(text: &str) -> Option<Self> {
        let line = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).map(waited);
        Some(Self { some: line("some ")??, full: line("full ").flatten().unwrap_or_default() })
    }
}

impl Stalls {
    /// From a file per resource.
    pub fn read(file: impl Fn(&str) -> Option<String>) -> Self {
        let one = |name: &str| Stall::parse(&file(name)?);
        Self { cpu: one("cpu"), memory: one("memory"), io: one("io") }
    }
}

fn waited(line: &str) -> Option<Waited> {
    let word = |name: &str| line.split_whitespace().find_map(|word| word.strip_prefix(name));
    // `12.34`, always with two places.
    let share = |name: &str| word(name)?.replace('.', "").parse().ok();
    Some(Waited {
        avg10: share("avg10=")?,
        avg60: share("avg60=")?,
        avg300: share("avg300=")?,
        total: word("total=")?.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_lines_are_read() {
        let text = "some avg10=98.76 avg60=12.50 avg300=0.07 total=22193907046\nfull avg10=0.00 avg60=1.00 avg300=0.00 total=5\n";
        let stall = Stall::parse(text).unwrap();
        assert_eq!(stall.some, Waited { avg10: 9876, avg60: 1250, avg300: 7, total: 22_193_907_046 });
        assert_eq!((stall.full.avg60, stall.full.total), (100, 5));
        // Older kernels have no second line for CPUs.
        assert_eq!(Stall::parse("some avg10=0.00 avg60=0.00 avg300=0.00 total=1").unwrap().full, Waited::default());
        assert_eq!(Stall::parse(""), None);
        let stalls = Stalls::read(|name| (name == "memory").then(|| text.to_owned()));
        assert!(stalls.memory.is_some() && stalls.cpu.is_none() && stalls.io.is_none());
    }
}
