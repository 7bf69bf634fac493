package io.mirrorctl.dlm.member;

import java.util.Optional;

/**
 * The ZooKeeper paths at which the membership stores its records. See docs/reference/formats.md.
 */
final class MembershipZnodes {
  static final String CLUSTER = "/cluster";
  static final String VIEW = CLUSTER + "/view";
  static final String NODES = CLUSTER + "/nodes";
  static final String LEASES = CLUSTER + "/leases";
  static final String FENCING = CLUSTER + "/fencing";

  private static final String CAPABILITY_PREFIX = "aware-";

  private MembershipZnodes() {}

  /**
   * Returns the path of the marker entry that advertises the capabilities of a node's incarnation.
   * The marker declares that the node supports two features: removing and recreating entries, and
   * reusing node numbers. The marker disappears when the incarnation's session ends. Nodes that run
   * the first release do not create the marker.
   */
  static String capabilityMarker(Incarnation id) {
    return CLUSTER + "/" + CAPABILITY_PREFIX + name(id);
  }

  static String node(Incarnation id) {
    return NODES + "/" + name(id);
  }

  static String lease(Incarnation id) {
    return LEASES + "/" + name(id);
  }

  private static String name(Incarnation id) {
    return id.node() + "-" + id.number();
  }

  /**
   * Returns the incarnation that owns the entry at {@code path}, or empty if the path is not an
   * incarnation's entry under {@code parent}.
   */
  static Optional<Incarnation> parseIncarnation(String parent, String path) {
    if (!path.startsWith(parent + "/")) {
      return Optional.empty();
    }
    String name = path.substring(parent.length() + 1);
    int dash = name.indexOf('-');
    try {
      return Optional.of(
          new Incarnation(
              Integer.parseInt(name.substring(0, Math.max(0, dash))),
              Long.parseLong(name.substring(dash + 1))));
    } catch (NumberFormatException e) {
      return Optional.empty();
    }
  }
}
