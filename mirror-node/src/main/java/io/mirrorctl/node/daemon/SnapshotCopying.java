package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.mirrorctl.core.env.Api;
import java.util.List;

/**
 * The automatic work that moves or repairs the copies of one volume's snapshots. Only the node that
 * performs it knows its failures, and reports them as a problem.
 *
 * @param lacking the snapshots that lack a copy, without those that are lost
 * @param leaving the pools from which copies will be removed, as {@code HOST:POOL}
 * @param state a human-readable clause that gives the progress, or what the work waits for
 * @param blocked whether the work needs an operator
 */
@Api
@JsonIgnoreProperties(ignoreUnknown = true)
public record SnapshotCopying(
    String volume, List<String> lacking, List<String> leaving, String state, boolean blocked) {
  public SnapshotCopying {
    lacking = List.copyOf(lacking);
    leaving = List.copyOf(leaving);
  }
}
