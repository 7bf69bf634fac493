package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.IscsiConfig;
import io.mirrorctl.iscsi.IscsiServer;
import io.mirrorctl.iscsi.IscsiServer.TargetTraffic;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.targets.NodeTargets;
import java.io.Closeable;
import java.io.IOException;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** Where initiators log in to the targets of a node, while they can. Threading: any thread. */
final class Portals implements Closeable {
  private final TargetConfig config;
  private final List<AddressRange> allowed;
  private final NodeTargets targets;
  private final Env env;
  private final Set<Side> open = EnumSet.noneOf(Side.class);
  private volatile @Nullable IscsiServer server;

  Portals(TargetConfig config, List<AddressRange> allowed, NodeTargets targets, Env env) {
    this.config = config;
    this.allowed = allowed;
    this.targets = targets;
    this.env = env;
  }

  /** Whose initiators are let in. */
  enum Side {
    /** Targets that one node at a time serves. */
    SINGLE,
    /** Targets that several nodes serve together. */
    JOINT
  }

  /**
   * Lets initiators in from now on.
   *
   * @param shows has them find targets at these addresses; called before the first one comes, as an
   *     initiator that finds no target may give up for good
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
   * Lets them in no more. If nobody else needs the portals, commands under way are finished, and
   * all initiators are disconnected; else their sessions go on, and are the caller's to end.
   */
  synchronized void close(Side side) throws IOException {
    if (open.remove(side) && open.isEmpty()) {
      close();
    }
  }

  /** With the ports that the system chose; empty while they are closed. */
  List<Endpoint> addresses() {
    IscsiServer now = server;
    return now == null ? List.of() : now.addresses();
  }

  /** What initiators have done since they were opened, by target. */
  Map<String, TargetTraffic> traffic() {
    IscsiServer now = server;
    return now == null ? Map.of() : now.traffic();
  }

  /** Commands under way are finished, then all initiators are disconnected. */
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
