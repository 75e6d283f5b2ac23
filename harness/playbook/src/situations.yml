# The log lines that show the situations of every system. `promises.situations` in a system file can replace them.
election: '(?i)(became|entering|role=) ?(pre-?)?candidate|(starting|begin\w*) (a )?(new )?election|\bLOOKING\b'
leader-changed: '(?i)(became|become|becoming|entering|role=) ?(the )?leader|\bLEADING\b|election (won|succeeded)'
log-truncated: '(?i)truncat\w+ (the )?(unstable )?(log|entries)|found conflict|clearing log suffix'
snapshot-taken: '(?i)snapshotting|snapshot (written|saved|complete|created)|(saved|saving|taking|triggering|creating|starting) (a |new )*snapshot'
snapshot-sent: '(?i)snapshot sent|(sending|sent) (a |the |merged |database )*snap'
snapshot-installed: '(?i)snapshot installed|(installing|installed|applying|receiving|received|getting) (a |the |remote |database )*snapshot'
