name: Nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch: {}
permissions: {contents: read}
jobs:
  campaign:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: cargo build --release && echo "$PWD/target/release" >>"$GITHUB_PATH"
      # The runs of earlier nights, for trends.
      - uses: actions/cache/restore@v4
        with: {path: ordeal-store, key: "store-${{ github.run_id }}", restore-keys: store-}
      - uses: ./.github/actions/ordeal
        with: {arguments: --matrix campaigns/node}
      - if: always()
        uses: actions/cache/save@v4
        with: {path: ordeal-store, key: "store-${{ github.run_id }}"}
  # These install databases from Debian's packages and from registries.
  slow-tests:
    strategy:
      fail-fast: false
      matrix:
        command:
          - cargo build --release && target/release/ordeal doctor --fix && target/release/ordeal gallery
          - cargo build --release && target/release/ordeal doctor --fix && target/release/ordeal gallery --bugs --safe
          - >-
            cargo build --release && cargo build --release --bin ordeal-node-bugs --features ordeal-node/bugs &&
            target/release/ordeal doctor --fix && target/release/ordeal run --matrix campaigns/examples
          - cargo build --release && target/release/ordeal doctor --fix && target/release/ordeal run --matrix campaigns/clients
          - cargo build --release && .ci/try-linux bookworm && .ci/try-linux trixie
          - cargo verify all
          - cargo verify manual
          - cargo verify upgrade
    runs-on: ubuntu-24.04
    container: {image: "rust:1-bookworm", options: --privileged --init}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: git config --global --add safe.directory "$PWD"
      - run: ${{ matrix.command }}
