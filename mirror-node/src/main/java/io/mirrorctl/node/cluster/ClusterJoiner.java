package io.mirrorctl.node.cluster;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.member.Arbiter;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.IntFunction;

/**
 * The steps by which a node joins its cluster. A step that is waiting for other nodes can be
 * cancelled.
 */
record ClusterJoiner(
    ClusterConfig config,
    ZooKeeperOptions servers,
    EnsembleConnector connector,
    ClusterNode.NodeContext self,
    Env env) {
  private static final System.Logger LOG = System.getLogger(ClusterJoiner.class.getName());
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /**
   * Looks up the number that belongs to this node's name, or assigns a number if the name is new.
   * Also stores the opt-out of fencing, so that it exists before this node starts an array.
   */
  NodeNumberAssignment.Claimed claimNumber(BooleanSupplier cancelled) throws IOException {
    return await(
        () ->
            query(store -> {
              NodeNumberAssignment.Claimed claimed =
                  new NodeNumberAssignment(store, config.node(), config.number(), env.wallClock())
                      .run();
              if (config.unfenced()) {
                new FencingOptOut(store).set(true);
              }
              return claimed;
            }),
        cancelled,
        _ -> {});
  }

  /**
   * Reads the names of all nodes. This blocking method opens a temporary ZooKeeper session, so it
   * works while the node has no session of its own.
   */
  NodeNumberMap readNames() throws IOException {
    return query(NodeNameCache::read);
  }

  /** A query that runs in its own ZooKeeper session. */
  @FunctionalInterface
  private interface StoreQuery<T> {
    T run(Store store) throws IOException;
  }

  private <T> T query(StoreQuery<T> query) throws IOException {
    Loop loop =
        env.loops()
            .start(
                "mirror-claim",
                (_, e) ->
                    LOG.log(
                        Level.ERROR,
                        "a callback failed while looking up this node's number in ZooKeeper",
                        e));
    try (loop) {
      Future<Store> connecting = connector.connect(sessionOptions(), loop).toCompletableFuture();
      try (Store store = connecting.get()) {
        return query.run(store);
      } catch (ExecutionException e) {
        String advice = e.getCause() instanceof StoreException why ? advice(why.kind()) : "";
        throw new IOException(e.getCause().getMessage() + advice, e.getCause());
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw (IOException) new InterruptedIOException("interrupted").initCause(e);
      }
    }
  }

  private static String advice(StoreException.Kind kind) {
    return switch (kind) {
      case UNREACHABLE -> "; check the address, and check that ZooKeeper is running there";
      case NO_QUORUM -> "; a majority of its servers must be running";
      case USER_REFUSED ->
          "; check --zookeeper-user or --zookeeper-jaas. The user of an embedded ZooKeeper is in the file mirrorctl-zookeeper.user of its directory";
      case FOREIGN_ROOT ->
          "; choose another name for --cluster. Remove the existing znodes only if no"
              + " application needs them, because their data is lost";
      case OTHER_FORMAT -> "; run the same release on all nodes";
      case TLS_REFUSED -> "; check --zookeeper-tls-ca and --zookeeper-tls-key";
      case TOO_OLD -> "; upgrade its servers one at a time";
      case FILE_UNUSABLE, OUTCOME_UNKNOWN, SESSION_LOST, OTHER -> "";
    };
  }

  private ZooKeeperOptions sessionOptions() {
    return servers.withSessionTimeout(config.heartbeat().sessionTimeout());
  }

  /** Joins the cluster as a new incarnation. */
  ClusterNode join(
      int number,
      MembershipEventForwarder listener,
      IntFunction<String> names,
      BooleanSupplier cancelled)
      throws IOException {
    FenceAgent fence =
        config
            .fence()
            .<FenceAgent>map(command ->
                new ShellCommandFenceAgent(
                    config.node(), command, ShellCommandPredicate.DEFAULT_TIMEOUT, names, env.io()))
            .orElseGet(FenceAgent::none);
    Arbiter arbiter =
        arbiter(names).<Arbiter>map(command -> command).orElseGet(Arbiter::zooKeeperMajority);
    return await(
        () ->
            ClusterNode.join(
                self,
                config.settings(number),
                loop -> timeout -> connector.connect(servers.withSessionTimeout(timeout), loop),
                new ClusterNode.FailurePolicy(arbiter, fence),
                config.paths(),
                env,
                listener),
        cancelled,
        ClusterNode::close);
  }

  private Optional<ShellCommandArbiter> arbiter(IntFunction<String> names) {
    return config
        .arbiter()
        .map(command -> new ShellCommandArbiter(config.node(), command, names, env.io()));
  }

  /** Asks the arbiter whether this node is allowed to rejoin after losing an arbitration. */
  void checkMayRejoin(BooleanSupplier cancelled) throws IOException {
    Optional<ShellCommandArbiter> arbiter = arbiter(Integer::toString);
    if (arbiter.isPresent()) {
      Optional<String> refusal = await(arbiter.get()::rejoinRefusal, cancelled, _ -> {});
      if (refusal.isPresent()) {
        throw new IOException(
            "this node lost an arbitration and is not allowed to rejoin: " + refusal.get());
      }
    }
  }

  private <T> T await(Await.Task<T> step, BooleanSupplier cancelled, Consumer<T> disposal)
      throws IOException {
    Executor io = env.io();
    CompletableFuture<T> result = Await.start(io, step);
    while (true) {
      Await.atMost(result, POLL_INTERVAL, env);
      if (result.isDone()) {
        return Await.join(result);
      }
      if (cancelled.getAsBoolean()) {
        var _ = result.thenAcceptAsync(disposal, io);
        throw new InterruptedIOException(
            "node %s was stopped before it joined cluster %s"
                .formatted(config.node(), config.cluster()));
      }
    }
  }
}
