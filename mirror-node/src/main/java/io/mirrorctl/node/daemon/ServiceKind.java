package io.mirrorctl.node.daemon;

import java.util.Arrays;
import java.util.Optional;

/** The kinds of mirrorctl processes that keep running while another version is installed. */
public enum ServiceKind {
  ZOOKEEPER("zookeeper", "ZooKeeper server"),
  /** The server of a disk or a pool. */
  DISK_SERVER("disk-server", "disk server"),
  NODE("node", "node"),
  MONITOR("monitor", "monitor"),
  SHUTDOWN("shutdown", "shutdown service"),
  CSI_DRIVER("csi-driver", "CSI driver"),
  /** The supervisor of the attach service, which also runs the failover of its arrays. */
  ATTACH_SERVICE("attach-service", "attach service"),
  /** The supervisor of a single attached array. In release 0.3 and earlier, it has no worker. */
  ATTACH_SUPERVISOR("attach-supervisor", "attach supervisor"),
  /** The child process of a supervisor, which a reload replaces. */
  ATTACH_WORKER("attach-worker", "attach worker");

  private final String key;
  private final String description;

  ServiceKind(String key, String description) {
    this.key = key;
    this.description = description;
  }

  /** Returns the kind with the given key, or empty if only a later release knows it. */
  public static Optional<ServiceKind> of(String key) {
    return Arrays.stream(values()).filter(kind -> kind.key.equals(key)).findFirst();
  }

  /** Returns the stable name that JSON uses. */
  public String key() {
    return key;
  }

  /** Returns the human-readable name. */
  public String description() {
    return description;
  }
}
