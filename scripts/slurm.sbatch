#!/usr/bin/env bash
# Runs a plan as a Slurm job: the laboratory on the first node, replicas and load generators on the others.
#
#   sbatch --nodes=5 scripts/slurm.sbatch floor
#
# Build the program first, in a folder that the first node can read: cargo build --release
#SBATCH --job-name=quorumlab
#SBATCH --exclusive
# All memory of each node, which --exclusive does not grant.
#SBATCH --mem=0
#SBATCH --ntasks-per-node=1
#SBATCH --time=02:00:00
set -euo pipefail

plan=${1:?"usage: sbatch --nodes=N scripts/slurm.sbatch PLAN"}
shift
hosts=$(scontrol show hostnames "$SLURM_JOB_NODELIST" | tail -n +2 | paste -sd,)
exec target/release/qlab run "$plan" --hosts "$hosts" --launcher 'srun --overlap -N1 -n1 -w {host}' "$@"
