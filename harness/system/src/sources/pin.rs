//! Packages with exact versions, as each registry's client writes them.

use ordeal_control::packages::ReleasePackage;

const PACKAGES_MAX: usize = 64;
const VERSION_BYTES_MAX: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Registry {
    Debian,
    Conda,
    Pypi,
    Maven,
    Go,
    Crate,
}

#[derive(Debug)]
pub(super) struct Pin {
    pub(super) name: String,
    pub(super) version: String,
}

impl Registry {
    /// The key in a system file.
    pub(super) fn key(self) -> &'static str {
        self.syntax().0
    }

    /// The key, the sign before the version, and an example.
    fn syntax(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Registry::Debian => ("debian", "=", "etcd-server/trixie=3.5.16"),
            Registry::Conda => ("conda", "==", "etcd==3.4.16"),
            Registry::Pypi => ("pypi", "==", "pysyncobj==0.3.17"),
            Registry::Maven => ("maven", ":", "org.apache.zookeeper:zookeeper:3.9.4"),
            Registry::Go => ("go", "@v", "github.com/hashicorp/raft@v1.7.3"),
            Registry::Crate => ("crate", "@", "raft@0.7.0"),
        }
    }

    /// True if a source file can be built with its packages.
    pub(super) fn builds(self) -> bool {
        matches!(self, Registry::Maven | Registry::Go | Registry::Crate)
    }

    /// Parses packages that are separated by spaces. Ranges of versions are refused.
    pub(super) fn parse(self, packages: &str) -> Result<Vec<Pin>, String> {
        let (_, sign, example) = self.syntax();
        let pins = packages.split_whitespace().map(|package| {
            let pin = package.rsplit_once(sign).map(|(name, version)| Pin {
                name: name.to_owned(),
                version: version.to_owned(),
            });
            pin.filter(|pin| self.accepts(pin)).ok_or_else(|| {
                format!("invalid package `{package}`; expected an exact version, as in `{example}`")
            })
        });
        let pins: Vec<Pin> = pins.collect::<Result<_, _>>()?;
        match pins.len() {
            0 => Err(format!("expected a package, such as `{example}`")),
            count if count > PACKAGES_MAX => {
                Err(format!("{count} packages; the maximum is {PACKAGES_MAX}"))
            }
            _ => Ok(pins),
        }
    }

    /// Names and versions become arguments, paths, and parts of the clients' project files.
    fn accepts(self, Pin { name, version }: &Pin) -> bool {
        let is_word = |text: &str, signs: &str| {
            let is_allowed = |it: char| it.is_ascii_alphanumeric() || signs.contains(it);
            text.starts_with(|it: char| it.is_ascii_alphanumeric()) && text.chars().all(is_allowed)
        };
        let is_name = match self {
            Registry::Debian => ReleasePackage::parse(name).is_ok(),
            Registry::Conda | Registry::Crate => is_word(name, "._-"),
            Registry::Pypi => is_word(name, "._-[],"),
            Registry::Maven => is_word(name, "._-:") && name.matches(':').count() == 1,
            Registry::Go => is_word(name, "._-/~"),
        };
        // For Go, `v1.7` means the latest 1.7.
        let is_whole =
            !matches!(self, Registry::Go | Registry::Crate) || version.matches('.').count() > 1;
        is_name
            && is_whole
            && is_word(version, "._-+")
            && version.starts_with(|it: char| it.is_ascii_digit())
            && version.len() <= VERSION_BYTES_MAX
    }

    pub(super) fn spell(self, pin: &Pin) -> String {
        [&pin.name, self.syntax().1, &pin.version].concat()
    }

    /// The packages and the registry, for messages.
    pub(super) fn describe(self, pins: &[Pin]) -> String {
        let packages: Vec<String> = pins.iter().map(|pin| self.spell(pin)).collect();
        let registry = match self {
            Registry::Debian => "Debian",
            Registry::Conda => "conda-forge",
            Registry::Pypi => "PyPI",
            Registry::Maven if pins.iter().any(|pin| pin.version.ends_with("-SNAPSHOT")) => {
                "your local Maven repository"
            }
            Registry::Maven => "Maven Central",
            Registry::Go => "the Go module proxy",
            Registry::Crate => "the registry of crates",
        };
        format!("{} from {registry}", packages.join(" "))
    }
}
