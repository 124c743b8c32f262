//! Reads a control group's counters of block devices.

use std::collections::BTreeMap;

use balsa_nodeagent_runtime::DiskIo;

/// By `MAJOR:MINOR`.
type Devices<'a> = BTreeMap<&'a str, DiskIo>;

/// From `io.stat` of cgroup v2: a line for each device, such as `8:0 rbytes=1 wbytes=2 rios=3 wios=4`.
pub fn of_version_2(stat: &str) -> Vec<DiskIo> {
    let mut devices = Devices::new();
    for (device, rest) in stat.lines().filter_map(|line| line.split_once(' ')) {
        let of = |name: &str| rest.split(' ').find_map(|word| word.strip_prefix(name)?.parse().ok()).unwrap_or(0);
        let io = devices.entry(device).or_default();
        (io.reads, io.writes, io.read_bytes, io.written_bytes) = (of("rios="), of("wios="), of("rbytes="), of("wbytes="));
    }
    named(devices)
}

/// From two files of cgroup v1, with lines such as `8:0 Read 3`.
pub fn of_version_1(operations: &str, bytes: &str) -> Vec<DiskIo> {
    let mut devices = Devices::new();
    for (device, _) in operations.lines().filter_map(|line| line.split_once(" Read ")) {
        let of = |text: &str, what: &str| {
            let start = format!("{device} {what} ");
            text.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok()).unwrap_or(0)
        };
        let io = devices.entry(device).or_default();
        (io.reads, io.writes) = (of(operations, "Read"), of(operations, "Write"));
        (io.read_bytes, io.written_bytes) = (of(bytes, "Read"), of(bytes, "Write"));
    }
    named(devices)
}

fn named(devices: Devices<'_>) -> Vec<DiskIo> {
    let name = |numbers: &str| {
        let about = std::fs::read_to_string(format!("/sys/dev/block/{numbers}/uevent")).ok()?;
        Some(format!("/dev/{}", about.lines().find_map(|line| line.strip_prefix("DEVNAME="))?))
    };
    devices
        .into_iter()
        .map(|(numbers, io)| DiskIo { device: name(numbers).unwrap_or_else(|| numbers.to_owned()), ..io })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_give_the_same() {
        let expected = [DiskIo { device: "999:1".to_owned(), reads: 3, writes: 4, read_bytes: 100, written_bytes: 200 }];
        assert_eq!(of_version_2("999:1 rbytes=100 wbytes=200 rios=3 wios=4 dbytes=0 dios=0\n"), expected);
        let file = |read, write| format!("999:1 Read {read}\n999:1 Write {write}\n999:1 Sync 1\n999:1 Total 7\nTotal 7\n");
        assert_eq!(of_version_1(&file(3, 4), &file(100, 200)), expected);
        assert_eq!(of_version_1("Total 0\n", "Total 0\n"), []);
    }
}
