package io.mirrorctl.dlm.zookeeper;

/**
 * The reason why a ZooKeeper server cannot store data. Servers report these names to nodes, so
 * never change one.
 */
public enum StorageFault {
  HUNG("its disk does not respond"),
  FULL("its file system is full"),
  UNWRITABLE("its file system is read-only, or writes to it fail"),
  DAMAGED("its data is damaged or outdated, and it waits for a copy from the other servers");

  private final String description;

  StorageFault(String description) {
    this.description = description;
  }

  /** Returns a clause about the server, such as "its file system is full". */
  public String description() {
    return description;
  }
}
