package io.mirrorctl.node.daemon.sharing;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;

/**
 * The shared attachments of one clustered array on one node. Every node that runs the array watches
 * the {@link SharerRecord}, evicts the clients that have ended, and expires those that are silent.
 * An array without sharers needs no timer.
 *
 * <p>Threading: thread-safe. The background work is confined to a sequential executor.
 */
public final class SharedAttachments implements SharedAttachLock {
  private static final System.Logger LOG = System.getLogger(SharedAttachments.class.getName());
  private static final Duration RETRY_DELAY = Duration.ofSeconds(5);

  /**
   * A clustered array that this node runs.
   *
   * @param node the incarnation that has joined the lockspace
   * @param hasWritesInDoubt returns whether a write that has failed might still reach a member
   */
  public record Array(
      String name,
      UUID uuid,
      Lockspace.Node node,
      Lockspace lockspace,
      BooleanSupplier hasWritesInDoubt) {}

  private final Array array;
  private final SharerGroup group;
  private final Env env;
  private final Executor serial;
  private final ConcurrentSkipListMap<String, SharingHost> hosts = new ConcurrentSkipListMap<>();

  /** A session listener cannot be removed, so it must not keep a closed instance in memory. */
  private final AtomicReference<Runnable> onReconnected = new AtomicReference<>(() -> {});

  private CompletableFuture<StoreWatch> watch = new CompletableFuture<>();
  private boolean tickScheduled;
  private long tickDueNanos;
  private volatile boolean closed;

  private SharedAttachments(Array array, ClusterWideAttachmentLock attached) {
    this.array = array;
    this.group = new SharerGroup(array, attached);
    this.env = array.node().env();
    this.serial = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /** Starts to observe the sharers of an array, until {@link #close} is called. */
  public static SharedAttachments start(Array array, ClusterWideAttachmentLock attached) {
    var attachments = new SharedAttachments(array, attached);
    attachments.watch();
    return attachments;
  }

  private void watch() {
    Runnable refresh = () -> serial.execute(() -> maintain(false));
    onReconnected.set(refresh);
    Store store = array.node().store();
    listen(store, onReconnected);
    watch =
        store.watch(
            "/" + SharerGroup.KIND + "/" + array.uuid(), WatchDepth.ENTRY, _ -> refresh.run());
    BackgroundTasks.onSuccess(watch, _ -> refresh.run());
  }

  private static void listen(Store store, AtomicReference<Runnable> onReconnected) {
    store.onSession(event -> {
      if (event == SessionEvent.RECONNECTED) {
        Objects.requireNonNull(onReconnected.get()).run();
      }
    });
  }

  /**
   * Acts on the current record, and schedules the next tick if the array has sharers.
   *
   * @param isTick whether to renew and expire clients; a renewal must not cause further renewals
   */
  private void maintain(boolean isTick) {
    if (closed || array.lockspace().isOver()) {
      return;
    }
    tickScheduled &= !isTick;
    Optional<Duration> delay = Optional.of(RETRY_DELAY);
    try {
      if (isTick) {
        group.renew(
            hosts.values().stream()
                .flatMap(host -> host.tenure().stream())
                .filter(Tenure::takeRenewal)
                .map(Tenure::client)
                .toList());
        group.expireSilent();
      }
      for (SharingHost host : hosts.values()) {
        host.evictIfEnded();
      }
      SharerRecord record = group.read();
      if (record.sharers().isEmpty()) {
        group.releaseIfEmpty();
      }
      delay =
          record.sharers().stream()
              .map(sharer -> SilenceObserver.renewalInterval(sharer.ioTimeout()))
              .min(Comparator.naturalOrder());
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "{0}: {1}", array.name(), e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    delay.ifPresent(this::scheduleTick);
  }

  /** Schedules a tick, or advances it if a new sharer has a shorter timeout. */
  private void scheduleTick(Duration delay) {
    long due = env.ticker().read() + delay.toNanos();
    if (tickScheduled && due - tickDueNanos >= 0) {
      return;
    }
    tickScheduled = true;
    tickDueNanos = due;
    var _ =
        env.after(
            delay, () -> serial.execute(() -> maintain(tickScheduled && tickDueNanos == due)));
  }

  private SharingHost host(String name) {
    synchronized (hosts) {
      return hosts.computeIfAbsent(name, _ -> new SharingHost(name, array, group, env));
    }
  }

  @Override
  public Terms terms() {
    return new Terms(Timeouts.sharedIo(array.node().store().sessionTimeout()));
  }

  @Override
  public Admission admit(
      Client client,
      SharedAccess access,
      boolean reconnecting,
      Connection connection,
      Duration timeout)
      throws IOException, InterruptedException {
    group.checkNotEnded(client, reconnecting);
    Admission admission =
        host(client.name()).admit(client, access, reconnecting, connection, timeout);
    // The client may have been revoked before this node knew that it serves it.
    serial.execute(() -> maintain(false));
    return admission;
  }

  @Override
  public Revocation revoke(String host, Duration timeout) throws IOException, InterruptedException {
    SharerRecord record = group.readCurrent();
    if (ClusterWideAttachmentLock.isHeldExclusivelyBy(group.claim(), host)) {
      return Revocation.EXCLUSIVE;
    }
    if (!record.knows(host)) {
      return Revocation.UNKNOWN_HOST;
    }
    if (!host(host).revoke(timeout)) {
      return Revocation.PENDING;
    }
    group.releaseIfEmpty();
    return Revocation.COMPLETE;
  }

  @Override
  public List<String> hosts() throws IOException {
    return group.hosts();
  }

  @Override
  public List<String> probeConnectedHosts() {
    return hosts.keySet().stream().filter(name -> host(name).probe()).toList();
  }

  @Override
  public void close() {
    closed = true;
    onReconnected.set(() -> {});
    BackgroundTasks.onSuccess(watch, StoreWatch::close);
  }
}
