package io.mirrorctl.nbd.client;

import com.google.common.base.Ticker;
import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The queries that all devices of one client have in common if they use the same disk server. The
 * server of a pool has many exports, and would otherwise be polled once for each.
 *
 * <p>Threading: thread-safe.
 */
final class SharedServerQueries {
  /** An instance lasts as long as a device refers to it. */
  private static final Cache<Key, SharedServerQueries> ALL =
      CacheBuilder.newBuilder().weakValues().build();

  private record Key(
      Endpoint address,
      boolean tls,
      Optional<String> tlsHostname,
      NbdClientConfig config,
      Ticker ticker) {}

  private record Fence(Optional<UUID> storageId, Map<Integer, Long> nodes) {}

  /** A call that fences nodes. */
  interface FenceCall {
    void run() throws IOException;
  }

  private final DiskServerShutdownPoller shutdownPoller;
  private final ServerDiskPathStabilityCheck pathCheck;

  /** The fences that are confirmed or in progress. */
  private final Map<Fence, CompletableFuture<Void>> fences = new ConcurrentHashMap<>();

  private SharedServerQueries(ClientSession.Setup setup) {
    this.shutdownPoller = new DiskServerShutdownPoller(setup);
    this.pathCheck = new ServerDiskPathStabilityCheck(setup);
  }

  static SharedServerQueries of(ClientSession.Setup setup) {
    var key =
        new Key(
            setup.route().address(),
            setup.route().tls(),
            setup.route().tlsHostname(),
            setup.config(),
            setup.env().ticker());
    return ALL.asMap().computeIfAbsent(key, _ -> new SharedServerQueries(setup));
  }

  DiskServerShutdownPoller shutdownPoller() {
    return shutdownPoller;
  }

  ServerDiskPathStabilityCheck pathCheck() {
    return pathCheck;
  }

  /**
   * Runs a call that fences nodes in a pool, unless the call of another device has succeeded or is
   * in progress. A fence is permanent, and applies to all files of the pool.
   *
   * @throws IOException if this call or the awaited one fails
   */
  void fenceOnce(Optional<UUID> storageId, Map<Integer, Long> nodes, FenceCall call)
      throws IOException {
    var fence = new Fence(storageId, Map.copyOf(nodes));
    var own = new CompletableFuture<Void>();
    CompletableFuture<Void> other = fences.putIfAbsent(fence, own);
    if (other != null) {
      var _ = Await.uninterruptibly(other, "fencing nodes in the pool");
      return;
    }
    try {
      call.run();
      own.complete(null);
    } finally {
      if (!own.isDone()) {
        fences.remove(fence);
        own.completeExceptionally(new IOException("the server has not confirmed the fence"));
      }
    }
  }
}
