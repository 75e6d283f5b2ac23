//! Grades the trials that the agent makes on a host.

use ordeal_agent::requests::facts::Fitness;

use super::{Finding, Grade};

pub(super) fn findings(
    host: &str,
    fitness: Fitness,
    processor: &str,
    is_container: bool,
) -> Vec<Finding> {
    let tried = |subject, result: Result<(), String>, grade, fix: &str| match result {
        Ok(()) => Finding::good(host, subject, "works"),
        Err(why) => Finding::bad(host, subject, why, fix).graded(grade),
    };
    let disk_faults = match fitness.fuse {
        Some(result) if is_container => tried(
            "disk faults",
            result,
            Grade::Limited,
            "give the container the device /dev/fuse",
        ),
        Some(result) => tried(
            "disk faults, power cuts",
            result,
            Grade::Limited,
            "modprobe fuse",
        ),
        None => Finding::limited(
            host,
            "capabilities",
            "root lacks SYS_ADMIN, which disk faults and the kernel's packet delay need",
            "add SYS_ADMIN to the capabilities of the container",
        ),
    };
    let latency = match fitness.synced_write.map(|it| it.as_micros()) {
        Ok(us) => {
            let fix = "increase election timeouts, because slow writes may trigger elections";
            Finding::limited(
                host,
                "disk latency",
                format!("a synced write takes {us} µs (mean of 20)"),
                fix,
            )
            .only_if(us > 50_000)
        }
        Err(why) => Finding::limited(
            host,
            "disk latency",
            why,
            "check that /var/lib is writable and has free space",
        ),
    };
    let files = fitness
        .open_files_max
        .map_or("unlimited".into(), |max| format!("at most {max}"));
    let ports: Vec<String> = fitness.ports_in_use.iter().map(u16::to_string).collect();
    vec![
        tried(
            "kill, stop, pause",
            fitness.signals,
            Grade::Bad,
            "check that /run is writable, and that /proc is mounted",
        ),
        disk_faults,
        clock(host, processor, is_container, fitness.allows_ptrace),
        latency,
        Finding::limited(
            host,
            "open files",
            files,
            "echo '* hard nofile 65536' > /etc/security/limits.d/ordeal.conf",
        )
        .only_if(fitness.open_files_max.is_some_and(|max| max < 4096)),
        Finding::good(
            host,
            "ports in use",
            if ports.is_empty() {
                "none".into()
            } else {
                ports.join(" ")
            },
        ),
    ]
}

fn clock(host: &str, processor: &str, is_container: bool, allows_ptrace: bool) -> Finding {
    if is_container {
        let found = "refused, because they would hit the machine that runs the container";
        Finding::limited(
            host,
            "clock, power cuts, full disks, reboots",
            found,
            "use virtual machines",
        )
    } else if processor != "x86_64" {
        let fix = "use virtual machines or remote hosts, whose clocks can jump";
        Finding::limited(
            host,
            "clock",
            format!("no virtual clock on {processor}"),
            fix,
        )
    } else if allows_ptrace {
        Finding::good(host, "clock", "the requirements of a virtual clock are met")
    } else {
        Finding::limited(
            host,
            "clock",
            "ptrace is disabled",
            "boot with kernel.yama.ptrace_scope below 3",
        )
    }
}
