package io.mirrorctl.node.daemon;

import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.targets.WantedTarget;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;

/**
 * How a node serves arrays over iSCSI.
 *
 * @param portals where initiators log in; nowhere if empty
 * @param directory where the node keeps its targets; without it, it can have none
 * @param interlink by which it and another node carry out commands for each other, if any
 * @param sessions of initiators at a time; by the memory that there is if left out
 * @param wanted those that it is to have, with their LUNs and initiators; others stay as they are
 */
public record TargetConfig(
    List<Endpoint.Tcp> portals,
    Optional<Path> directory,
    Optional<LinkConfig> interlink,
    OptionalInt sessions,
    List<WantedTarget> wanted) {
  /** No targets. */
  public static final TargetConfig NONE = new TargetConfig(List.of(), Optional.empty(), List.of());

  public TargetConfig {
    portals = List.copyOf(portals);
    wanted = List.copyOf(wanted);
  }

  /** With as many sessions as there is memory for. */
  public TargetConfig(
      List<Endpoint.Tcp> portals,
      Optional<Path> directory,
      Optional<LinkConfig> interlink,
      List<WantedTarget> wanted) {
    this(portals, directory, interlink, OptionalInt.empty(), wanted);
  }

  /** Without an interlink. */
  public TargetConfig(
      List<Endpoint.Tcp> portals, Optional<Path> directory, List<WantedTarget> wanted) {
    this(portals, directory, Optional.empty(), OptionalInt.empty(), wanted);
  }

  /** The same with an interlink. */
  public TargetConfig withInterlink(LinkConfig config) {
    return new TargetConfig(portals, directory, Optional.of(config), sessions, wanted);
  }

  /** Targets that are kept in a directory, and served at these portals. */
  public static TargetConfig at(Path directory, Endpoint.Tcp... portals) {
    return new TargetConfig(List.of(portals), Optional.of(directory), List.of());
  }
}
