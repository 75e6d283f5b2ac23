name: Ordeal
description: Test a replicated system for consistency under faults
inputs:
  playbook:
    description: Playbook to run, a file of your repository or a name from `ordeal playbook list`
    default: ""
  arguments:
    description: More arguments for `ordeal run`, such as `--set nodes=3` or `--matrix nightly.yaml`
    default: ""
  hunt:
    description: Arguments for `ordeal hunt`, in place of a playbook. Only findings that are new or back fail the job
    default: ""
  version:
    description: Release of Ordeal to install, by default that of this action. Not used if `ordeal` is in the PATH
    default: ""
  name:
    description: Name of the artifact and of the comment. Each use in a workflow needs its own
    default: ordeal
  token:
    description: Token to comment on the pull request. Empty for no comment
    default: ${{ github.token }}
outputs:
  verdict:
    description: valid, invalid, unknown or error
    value: ${{ steps.run.outputs.verdict }}
runs:
  using: composite
  steps:
    - id: run
      shell: bash
      env:
        ORDEAL_PLAYBOOK: ${{ inputs.playbook }}
        ORDEAL_ARGUMENTS: ${{ inputs.arguments }}
        ORDEAL_HUNT: ${{ inputs.hunt }}
        ORDEAL_RELEASES: ${{ github.server_url }}/${{ github.action_repository }}/releases/download
        ORDEAL_VERSION: ${{ inputs.version }}
        ORDEAL_NAME: ${{ inputs.name }}
        ORDEAL_TOKEN: ${{ inputs.token }}
      run: |
        own=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$GITHUB_ACTION_PATH/../../../Cargo.toml")
        ORDEAL_RELEASE=$ORDEAL_RELEASES/v${ORDEAL_VERSION:-$own} "$GITHUB_ACTION_PATH/run"
    - if: always()
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.name }}
        path: ordeal-report
