package io.mirrorctl.volume.state;

import java.util.List;

/**
 * The unfinished work on the copies of one volume's snapshots, as one node sees it.
 *
 * @param lacking the snapshots that lack a copy, without those that are lost
 * @param leaving the pools from which copies will be removed, as {@code HOST:POOL}
 * @param state a clause that gives the progress, or what the work waits for
 * @param blocked whether the work needs an operator
 */
public record CopyWork(
    String volume, List<String> lacking, List<String> leaving, String state, boolean blocked) {}
