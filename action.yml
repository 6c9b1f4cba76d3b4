name: harness
description: Tests a distributed system under faults, and uploads the runs that did not pass.
inputs:
  system:
    description: A system file, or the name of a built-in system
    default: reference
  workload:
    description: What clients do; the system's own workload if empty
  faults:
    description: Faults to inject, separated by commas, or `all`
  time:
    description: How long clients work
    default: 1m
  arguments:
    description: Further flags of `harness run`, such as `--nodes 3 --count 5`; they win over the inputs above
  allow-unknown:
    description: Whether the step succeeds if too little was tested for a verdict
    default: "false"
  artifact:
    description: The name of the upload; each use within a job needs its own
    default: harness-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_attempt }}
outputs:
  verdict:
    description: valid, invalid, unknown or error
    value: ${{ steps.run.outputs.verdict }}
  results:
    description: The folder with the runs that did not pass
    value: ${{ steps.run.outputs.results }}
runs:
  using: composite
  steps:
    - name: Install harness
      shell: bash
      env:
        ACTION_REF: ${{ github.action_ref }}
        ACTION_REPOSITORY: ${{ github.action_repository }}
      run: bash "$GITHUB_ACTION_PATH/.ci/action-install"
    - name: Test under faults
      id: run
      shell: bash
      # Inputs reach the script as variables, so that no shell evaluates them.
      env:
        INPUT_SYSTEM: ${{ inputs.system }}
        INPUT_WORKLOAD: ${{ inputs.workload }}
        INPUT_FAULTS: ${{ inputs.faults }}
        INPUT_TIME: ${{ inputs.time }}
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
        INPUT_ALLOW_UNKNOWN: ${{ inputs.allow-unknown }}
      run: bash "$GITHUB_ACTION_PATH/.ci/action-run"
    - name: Upload the runs that did not pass
      if: always() && steps.run.outputs.results != '' && steps.run.outputs.verdict != 'valid'
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}
        path: ${{ steps.run.outputs.results }}
        if-no-files-found: ignore
