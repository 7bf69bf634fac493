package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.IscsiConfig;
import io.mirrorctl.iscsi.IscsiServer;
import io.mirrorctl.iscsi.IscsiServer.TargetTraffic;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.targets.NodeTargetManager;
import java.io.Closeable;
import java.io.IOException;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The iSCSI portals of a node. While the portals are open, initiators can log in to the node's
 * targets.
 *
 * <p>Threading: safe to call from any thread.
 */
final class IscsiPortals implements Closeable {
  private final TargetConfig config;
  private final List<AddressRange> allowed;
  private final NodeTargetManager targets;
  private final Env env;
  private final Set<TargetKind> openKinds = EnumSet.noneOf(TargetKind.class);
  private volatile @Nullable IscsiServer server;

  IscsiPortals(
      TargetConfig config, List<AddressRange> allowed, NodeTargetManager targets, Env env) {
    this.config = config;
    this.allowed = allowed;
    this.targets = targets;
    this.env = env;
  }

  /** A kind of iSCSI target for which the portals accept connections. */
  enum TargetKind {
    /** Failover targets, which are served by one node at a time. */
    FAILOVER,
    /** Targets that several nodes serve jointly. */
    MULTI_HEAD
  }

  /**
   * Starts accepting initiators.
   *
   * @param onBound a callback that advertises the targets at the given addresses. The callback runs
   *     before the first initiator connects, because an initiator may give up permanently if it
   *     finds no target.
   */
  synchronized void open(TargetKind kind, Consumer<List<Endpoint>> onBound) throws IOException {
    IscsiServer current = server;
    if (current == null) {
      IscsiConfig serverConfig =
          IscsiConfig.on(config.portals().toArray(Endpoint.Tcp[]::new)).withAllowed(allowed);
      server =
          IscsiServer.start(
              serverConfig.withMaxSessions(config.sessions().orElse(serverConfig.maxSessions())),
              targets.logins(),
              onBound,
              env);
    } else {
      onBound.accept(current.addresses());
    }
    openKinds.add(kind);
  }

  /**
   * Stops accepting initiators for one kind of target (failover or multi-head). If the portals are
   * no longer needed, this method completes the commands in flight and disconnects all initiators.
   * If targets of the other kind still use the portals, this method closes no sessions; the caller
   * must then close the sessions of the given kind.
   */
  synchronized void close(TargetKind kind) throws IOException {
    if (openKinds.remove(kind) && openKinds.isEmpty()) {
      close();
    }
  }

  /**
   * Returns the addresses of the portals, including any port numbers that the operating system
   * assigned. The list is empty while the portals are closed.
   */
  List<Endpoint> addresses() {
    IscsiServer current = server;
    return current == null ? List.of() : current.addresses();
  }

  /** Returns the traffic since the portals were opened, by target. */
  Map<String, TargetTraffic> traffic() {
    IscsiServer current = server;
    return current == null ? Map.of() : current.traffic();
  }

  /** Completes the commands in flight and then disconnects all initiators. */
  @Override
  public synchronized void close() throws IOException {
    openKinds.clear();
    IscsiServer current = server;
    if (current != null) {
      current.close();
      server = null;
    }
  }
}
