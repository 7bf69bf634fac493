package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.UUID;

/**
 * The state of an array on the other nodes of a cluster, as those nodes have published it.
 *
 * @param uuid the array's UUID, if it is known
 * @param peers the other nodes, sorted by name; empty if the array is not shared
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record ArrayPlacement(Optional<UUID> uuid, List<Peer> peers) {
  public ArrayPlacement {
    peers = List.copyOf(peers);
  }

  /** The state of the array on one node. */
  public enum State {
    /** The node is running the array. */
    RUNNING,
    /** The node's first attempt to start the array is in progress. */
    STARTING,
    /** The node has failed to start the array, and keeps trying. */
    WAITING,
    /** The node is running a different array under this name. */
    NAME_CONFLICT,
    /** The node is not running the array, and reports no failure to start it. */
    NOT_RUNNING,
    /** The node is not in the cluster. */
    OFFLINE,
    /** The node does not respond or does not report its state. */
    UNKNOWN;

    /** Returns the name of the state in machine-readable output. */
    public String word() {
      return name().toLowerCase(Locale.ROOT).replace('_', '-');
    }
  }

  /**
   * Another node.
   *
   * @param array the name under which the node knows the array
   * @param configured whether the node is known to have the array in its configuration file or on
   *     its command line; nodes of earlier releases do not report this
   * @param reason the node's own description of its failure, if the state is {@link State#WAITING}
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Peer(
      String node, String array, State state, boolean configured, Optional<String> reason) {}
}
