package io.mirrorctl.node.daemon;

import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.targets.WantedTarget;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;

/**
 * The iSCSI configuration of a node.
 *
 * @param portals the addresses at which initiators log in; empty if the node accepts no initiators
 * @param directory the directory in which the node stores its targets; without it, the node cannot
 *     have targets
 * @param interlink the connection over which this node and another node execute commands for each
 *     other, if any
 * @param sessions the maximum number of concurrent sessions; derived from the available memory if
 *     empty
 * @param wanted the targets that the node must have, with their LUNs and initiators; other targets
 *     are left unchanged
 * @param allowed the addresses from which initiators may connect; if empty, {@link
 *     NodeConfig#allowed} applies
 */
public record TargetConfig(
    List<Endpoint.Tcp> portals,
    Optional<Path> directory,
    Optional<LinkConfig> interlink,
    OptionalInt sessions,
    List<WantedTarget> wanted,
    List<AddressRange> allowed) {
  /** The configuration without targets. */
  public static final TargetConfig NONE = new TargetConfig(List.of(), Optional.empty(), List.of());

  public TargetConfig {
    portals = List.copyOf(portals);
    wanted = List.copyOf(wanted);
    allowed = List.copyOf(allowed);
  }

  /** Creates a configuration that accepts initiators from the same addresses as NBD clients. */
  public TargetConfig(
      List<Endpoint.Tcp> portals,
      Optional<Path> directory,
      Optional<LinkConfig> interlink,
      OptionalInt sessions,
      List<WantedTarget> wanted) {
    this(portals, directory, interlink, sessions, wanted, List.of());
  }

  /** Creates a configuration whose session limit is derived from the available memory. */
  public TargetConfig(
      List<Endpoint.Tcp> portals,
      Optional<Path> directory,
      Optional<LinkConfig> interlink,
      List<WantedTarget> wanted) {
    this(portals, directory, interlink, OptionalInt.empty(), wanted);
  }

  /** Creates a configuration without an interlink. */
  public TargetConfig(
      List<Endpoint.Tcp> portals, Optional<Path> directory, List<WantedTarget> wanted) {
    this(portals, directory, Optional.empty(), OptionalInt.empty(), wanted);
  }

  /** Returns a copy with an interlink. */
  public TargetConfig withInterlink(LinkConfig config) {
    return new TargetConfig(portals, directory, Optional.of(config), sessions, wanted, allowed);
  }

  /** Returns a copy that accepts initiators only from the given addresses. */
  public TargetConfig withAllowed(List<AddressRange> ranges) {
    return new TargetConfig(portals, directory, interlink, sessions, wanted, ranges);
  }

  /**
   * Returns a configuration that stores targets in a directory and serves them at the given
   * portals.
   */
  public static TargetConfig at(Path directory, Endpoint.Tcp... portals) {
    return new TargetConfig(List.of(portals), Optional.of(directory), List.of());
  }
}
