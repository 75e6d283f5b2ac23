#!/bin/sh
# Runs a campaign as a Slurm job array. `sbatch slurm.sh campaigns/gallery` starts eight jobs, and each
# runs an eighth of the campaign. Further arguments go to `ordeal run`. When all jobs have ended:
# `ordeal runs merge shards/*`, `ordeal runs --campaign gallery`. `sbatch --array=3 slurm.sh …` repeats one job.
#
# `sbatch slurm.sh hunt --system my-system.yaml --passes 1` runs a hunt. After the merge,
# `ordeal hunt --system my-system.yaml --passes 1 --for 0s` sums it up.
#SBATCH --job-name=ordeal
#SBATCH --array=1-8
#SBATCH --cpus-per-task=2
#SBATCH --requeue
#SBATCH --mem=2G
#SBATCH --output=shard-%a.log
set -eu
# The first submission fixes the number of shards, because a later one can have fewer tasks.
count=shards/.count-$(basename -- "$1" .yaml)
if [ ! -e "$count" ]; then
    if [ "$SLURM_ARRAY_TASK_MAX" != "$SLURM_ARRAY_TASK_COUNT" ]; then
        echo "submit all shards first, with --array=1-N" >&2
        exit 64
    fi
    mkdir -p shards
    echo "$SLURM_ARRAY_TASK_COUNT" >"$count.$SLURM_ARRAY_TASK_ID"
    mv -f "$count.$SLURM_ARRAY_TASK_ID" "$count"
fi
if [ "$1" != hunt ]; then
    set -- run --seed 1 --resume --matrix "$@"
fi
exec ordeal "$@" --shard "$SLURM_ARRAY_TASK_ID/$(cat "$count")" --on "lab:slurm-$SLURM_JOB_ID" --store "shards/$SLURM_ARRAY_TASK_ID"
