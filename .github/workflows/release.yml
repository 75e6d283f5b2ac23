name: Release
on:
  push: {tags: ["v*"]}
permissions: {contents: read}
jobs:
  package:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt-get update && sudo apt-get install --yes qemu-user
      - run: .ci/package
      - name: The tag is the version
        run: ls target/dist/ordeal_"${GITHUB_REF_NAME#v}"_*.deb
      - run: sudo apt-get install --yes debian-archive-keyring && sudo .ci/try-package
      - run: docker build --tag ordeal --file .ci/Containerfile target/dist
      - run: docker run --rm --privileged ordeal run quickstart
      - uses: actions/upload-artifact@v4
        with: {name: "${{ matrix.runner }}", path: target/dist/ordeal*}
  crates-and-manual:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: cargo publish --workspace --dry-run
      - run: .ci/book && tar -C target -czf ordeal-manual.tar.gz book
      - uses: actions/upload-artifact@v4
        with: {name: manual, path: ordeal-manual.tar.gz}
  publish:
    needs: [package, crates-and-manual]
    runs-on: ubuntu-24.04
    permissions: {contents: write}
    steps:
      - uses: actions/download-artifact@v4
        with: {merge-multiple: true}
      - run: sha256sum ordeal* >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --generate-notes -- *
        env:
          GH_TOKEN: ${{ github.token }}
