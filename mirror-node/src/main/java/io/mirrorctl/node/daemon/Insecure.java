package io.mirrorctl.node.daemon;

import io.mirrorctl.core.env.Api;
import java.util.Locale;

/** A protocol for which an operator can turn authentication off. */
@Api
public enum Insecure {
  /** NBD clients need no certificate on a TCP port. */
  NBD,
  /** iSCSI initiators need no CHAP secret. */
  ISCSI,
  /** ZooKeeper's ports and the cluster's entries need no credentials. */
  ZOOKEEPER;

  /** Returns the name that options and configuration files use. */
  @Override
  public String toString() {
    return name().toLowerCase(Locale.ROOT);
  }
}
