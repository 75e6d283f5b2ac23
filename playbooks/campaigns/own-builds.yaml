# ordeal run --matrix campaigns/own-builds
name: own-builds
about: Rows like those of the gallery, for systems that are in no registry. Their servers must be in the PATH.
rows: [../*/rows/own-builds.yaml]
