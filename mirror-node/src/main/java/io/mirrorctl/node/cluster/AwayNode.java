package io.mirrorctl.node.cluster;

/**
 * A node that the cluster knows and that is not in it; the names are the keys of its JSON.
 *
 * @param sinceMillis since when, in milliseconds since 1970; 0 if that is not known
 * @param lost whether it died and is to come back; else it left
 */
public record AwayNode(String name, int number, long sinceMillis, boolean lost) {
  /** The entry that changes when a node is recorded as lost or is forgotten. */
  public static final String STORE_PATH = LastSeen.PATH;
}
