package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.time.Duration;
import java.util.List;

/**
 * The requests of each array and pool, added up over all nodes that report them.
 *
 * @param arrays the requests of the clients of each volume or other array, ordered by name
 * @param pools the requests that the nodes send to the members in each pool, ordered by name
 * @param missing the nodes whose requests are not included
 * @param complete whether all of those nodes are offline, so that no requests mean an idle device
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record ClusterTraffic(
    List<Device> arrays, List<Device> pools, List<MissingNode> missing, boolean complete) {
  /** The period over which each node measures its rates. */
  public static final Duration INTERVAL = Duration.ofSeconds(2);

  /**
   * An array or a pool.
   *
   * @param nodes the nodes that contribute to the current rates
   * @param history the mean rates of equal parts of the last five minutes, oldest first; empty if
   *     it was not requested, or if the device was idle throughout
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Device(String name, List<String> nodes, IoRates rates, List<IoRates> history) {}

  /**
   * A node whose requests are unknown.
   *
   * @param reason down, left, disconnected, unsupported, pending or no-response
   * @param message a human-readable sentence that names the node
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record MissingNode(String node, String reason, String message) {}
}
