package io.mirrorctl.node.cluster;

/**
 * A node that is known to the cluster but is not currently a member. The component names are the
 * JSON keys.
 *
 * @param sinceMillis the time at which the node went offline, in milliseconds since 1970; 0 if
 *     unknown
 * @param lost true if the node died and is expected to return, false if the node left
 */
public record OfflineNode(String name, int number, long sinceMillis, boolean lost) {
  /**
   * The path of the store entry that changes whenever the cluster records a node as lost or forgets
   * a node.
   */
  public static final String STORE_PATH = NodeLastSeenTimes.PATH;
}
