package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

/** Validates the arguments that requests of several subjects have in common. */
final class RequestArguments {
  private RequestArguments() {}

  static void checkNode(String node) {
    requireNonNull(node, "no node given");
    checkArgument(!node.isEmpty(), "the name of a node is empty");
  }

  static void checkDisk(String disk) {
    requireNonNull(disk, "no disk given");
    checkArgument(!disk.isEmpty(), "the name of a disk is empty");
    checkArgument(
        disk.startsWith("/") || disk.contains("://"),
        "disk %s is neither an absolute path nor a URL",
        disk);
  }
}
