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
  private final Set<Side> open = EnumSet.noneOf(Side.class);
  private volatile @Nullable IscsiServer server;

  IscsiPortals(
      TargetConfig config, List<AddressRange> allowed, NodeTargetManager targets, Env env) {
    this.config = config;
    this.allowed = allowed;
    this.targets = targets;
    this.env = env;
  }

  /** The kind of iSCSI target that the portals accept connections for. */
  enum Side {
    /** Failover targets, which are served by one node at a time. */
    SINGLE,
    /** Targets that several nodes serve jointly. */
    JOINT
  }

  /**
   * Starts accepting initiators.
   *
   * @param shows a callback that advertises the targets at the given addresses. The callback runs
   *     before the first initiator connects, because an initiator may give up permanently if it
   *     finds no target.
   */
  synchronized void open(Side side, Consumer<List<Endpoint>> shows) throws IOException {
    IscsiServer now = server;
    if (now == null) {
      IscsiConfig with =
          IscsiConfig.on(config.portals().toArray(Endpoint.Tcp[]::new)).withAllowed(allowed);
      server =
          IscsiServer.start(
              with.withSessions(config.sessions().orElse(with.sessions())),
              targets.logins(),
              shows,
              env);
    } else {
      shows.accept(now.addresses());
    }
    open.add(side);
  }

  /**
   * Stops accepting initiators for one kind of target (failover or multi-head). If the portals are
   * no longer needed, this method completes the commands in flight and disconnects all initiators.
   * If targets of the other kind still use the portals, this method closes no sessions, so the
   * caller must close them.
   */
  synchronized void close(Side side) throws IOException {
    if (open.remove(side) && open.isEmpty()) {
      close();
    }
  }

  /**
   * Returns the addresses of the portals, with the ports that the system assigned. The list is
   * empty while the portals are closed.
   */
  List<Endpoint> addresses() {
    IscsiServer now = server;
    return now == null ? List.of() : now.addresses();
  }

  /** Returns the traffic since the portals were opened, by target. */
  Map<String, TargetTraffic> traffic() {
    IscsiServer now = server;
    return now == null ? Map.of() : now.traffic();
  }

  /** Completes the commands in flight and then disconnects all initiators. */
  @Override
  public synchronized void close() throws IOException {
    open.clear();
    IscsiServer now = server;
    if (now != null) {
      now.close();
      server = null;
    }
  }
}
