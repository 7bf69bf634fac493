package io.mirrorctl.node.daemon.failover;

import com.google.common.base.Throwables;
import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.record.RecordUpdateResult;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.WatchDepth;
import io.mirrorctl.nbd.failover.FailoverCodec;
import io.mirrorctl.nbd.failover.FailoverObserver;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverRules;
import io.mirrorctl.nbd.failover.FailoverService;
import io.mirrorctl.nbd.failover.FailoverView;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/**
 * The failover records as one incarnation of a node sees them. It watches all records, and executes
 * requests by conditional writes. It needs neither an array's disks nor its locks, so that renewals
 * continue while the cluster recovers from the failure of another node.
 *
 * <p>Threading: thread-safe, and no method blocks. The state is confined to a sequential executor.
 */
final class FailoverCoordinator implements FailoverService {
  private static final System.Logger LOG = System.getLogger(FailoverCoordinator.class.getName());
  private static final String KIND = "failover";

  /** The arrays of this node. Neither method may block. */
  interface Arrays {
    /**
     * Returns whether this node runs the array as a writable, clustered array with complete data.
     */
    boolean runs(UUID array);

    /** Returns whether a recent read of the array has succeeded, and starts another one. */
    boolean canRead(UUID array);
  }

  private final class Entry {
    final FailoverObserver observer =
        new FailoverObserver(
            clock, loadedAtNanos, Timeouts.failoverLease(node.store().sessionTimeout()));

    /** The version of the observed record, or empty if the record does not exist. */
    OptionalInt version = OptionalInt.empty();

    Optional<IOException> unreadable = Optional.empty();
  }

  private final Lockspace.Node node;
  private final Arrays arrays;
  private final Env env;
  private final ClusterTextRecordStore records;
  private final Executor serial;
  private final ObservationClock clock;
  private final Map<UUID, Entry> entries = new LinkedHashMap<>();
  private final Map<UUID, FailoverView> views = new ConcurrentHashMap<>();
  private final CompletableFuture<Void> loaded = new CompletableFuture<>();
  private long loadedAtNanos;
  private volatile boolean closed;

  private FailoverCoordinator(Lockspace.Node node, Arrays arrays) {
    this.node = node;
    this.arrays = arrays;
    this.env = node.env();
    this.records = new ClusterTextRecordStore(node, KIND);
    this.serial = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
    this.clock = new ObservationClock(env.ticker());
  }

  /** Starts to observe the records, until the incarnation ends or {@link #close} is called. */
  static FailoverCoordinator start(Lockspace.Node node, Arrays arrays) {
    var coordinator = new FailoverCoordinator(node, arrays);
    coordinator.serial.execute(coordinator::watch);
    return coordinator;
  }

  void close() {
    closed = true;
  }

  /** Returns the latest view of a record, which is at most a second older than the last change. */
  Optional<FailoverView> view(UUID array) {
    return Optional.ofNullable(views.get(array));
  }

  private void watch() {
    node.store().onSession(event -> serial.execute(() -> onSession(event)));
    String prefix = "/" + KIND + "/";
    then(
        node.store()
            .watch(
                "/" + KIND,
                WatchDepth.SUBTREE,
                change -> {
                  if (change.path().startsWith(prefix)) {
                    arrayOf(change.path().substring(prefix.length()))
                        .ifPresent(array -> {
                          var _ = reload(array);
                        });
                  }
                }),
        loaded,
        _ -> reloadAll(loaded));
    tick();
  }

  private static Optional<UUID> arrayOf(String name) {
    try {
      return Optional.of(UUID.fromString(name));
    } catch (IllegalArgumentException _) {
      return Optional.empty();
    }
  }

  private void onSession(SessionEvent event) {
    clock.onSession(event);
    if (event == SessionEvent.RECONNECTED) {
      reloadAll(new CompletableFuture<>());
    }
  }

  private void tick() {
    if (closed || node.standing().end().isPresent()) {
      views.clear();
      return;
    }
    Future<?> _ = env.after(ObservationClock.TICK, () -> serial.execute(this::tick));
    clock.tick();
    entries.forEach(this::publish);
  }

  private void reloadAll(CompletableFuture<Void> done) {
    then(
        records.names(),
        done,
        names -> {
          if (!loaded.isDone()) {
            loadedAtNanos = clock.nanos();
          }
          Set<UUID> all = new LinkedHashSet<>(entries.keySet());
          names.stream().sorted().forEach(name -> arrayOf(name).ifPresent(all::add));
          then(
              CompletableFuture.allOf(
                  all.stream().map(this::reload).toArray(CompletableFuture<?>[]::new)),
              done,
              _ -> done.complete(null));
        });
  }

  /** Reads a record. The future never fails; a failure makes the record unreadable instead. */
  private CompletableFuture<Void> reload(UUID array) {
    var done = new CompletableFuture<Void>();
    BackgroundTasks.onCompletion(
        records.read(array.toString()),
        (stored, failure) ->
            serial.execute(() -> {
              try {
                if (failure != null) {
                  throw new IOException(Throwables.getRootCause(failure).getMessage(), failure);
                }
                observe(
                    array,
                    stored.isPresent()
                        ? FailoverCodec.decode(stored.get().text(), FailoverRecord.class)
                        : FailoverRecord.NONE,
                    stored.stream().mapToInt(ClusterTextRecord::version).findFirst());
              } catch (IOException e) {
                entries.computeIfAbsent(array, _ -> new Entry()).unreadable = Optional.of(e);
                views.remove(array);
              }
              done.complete(null);
            }));
    return done;
  }

  private void observe(UUID array, FailoverRecord record, OptionalInt version) {
    if (version.isEmpty() && !entries.containsKey(array)) {
      return;
    }
    Entry entry = entries.computeIfAbsent(array, _ -> new Entry());
    entry.observer.observe(record);
    entry.version = version;
    entry.unreadable = Optional.empty();
    publish(array, entry);
  }

  private void publish(UUID array, Entry entry) {
    entry.observer.observeRunning(arrays.runs(array));
    if (entry.version.isPresent() && entry.unreadable.isEmpty()) {
      views.put(array, entry.observer.view());
    } else {
      views.remove(array);
    }
  }

  /** Returns the entry of an array. Nothing is kept for an array that has never had a record. */
  private Entry entry(UUID array) {
    Entry entry = Optional.ofNullable(entries.get(array)).orElseGet(Entry::new);
    entry.unreadable.ifPresent(e -> {
      throw new UncheckedIOException(e);
    });
    entry.observer.observeRunning(arrays.runs(array));
    return entry;
  }

  @Override
  public CompletableFuture<List<FailoverReply>> execute(List<FailoverRequest> requests) {
    List<CompletableFuture<FailoverReply>> replies =
        requests.stream()
            .map(request -> {
              CompletableFuture<FailoverReply> reply = withTimeout();
              then(loaded, reply, _ -> attempt(request, reply));
              return reply.exceptionally(FailoverCoordinator::unavailable);
            })
            .toList();
    return CompletableFuture.allOf(replies.toArray(CompletableFuture<?>[]::new))
        .thenApply(_ -> replies.stream().map(CompletableFuture::resultNow).toList());
  }

  static FailoverReply unavailable(Throwable failure) {
    Throwable cause = failure instanceof IOException ? failure : failure.getCause();
    return new FailoverReply.Refused(
        FailoverReply.Refusal.UNAVAILABLE,
        String.valueOf((cause == null ? failure : cause).getMessage()));
  }

  private void attempt(FailoverRequest request, CompletableFuture<FailoverReply> reply) {
    UUID array = request.array();
    Entry entry = entry(array);
    FailoverRecord before = entry.observer.record();
    // A holder without a connection gives way only to a host whose node can really use the disks.
    boolean served =
        arrays.runs(array)
            && (before.holder().filter(holder -> !holder.connected()).isEmpty()
                || arrays.canRead(array));
    Optional<FailoverRecord> next;
    try {
      next = FailoverRules.apply(entry.observer, request, served, env.wallClock().instant());
    } catch (FailoverRules.RuleViolation e) {
      reply.complete(clock.isConnected() ? e.reply() : unavailable(noZooKeeper()));
      return;
    }
    if (next.isEmpty()) {
      reply.complete(
          clock.isConnected()
              ? new FailoverReply.Accepted(entry.observer.view(), false, served)
              : unavailable(noZooKeeper()));
      return;
    }
    FailoverRecord record = next.get();
    write(
        array,
        record,
        entry.version,
        reply,
        () -> {
          logHandover(before, record);
          var view = new FailoverView(record, entry(array).observer.view().holderSilent());
          reply.complete(new FailoverReply.Accepted(view, true, served));
        },
        () -> attempt(request, reply));
  }

  private static void logHandover(FailoverRecord before, FailoverRecord after) {
    if (after.term() != before.term()) {
      LOG.log(
          Level.INFO,
          "{0}: {1} now has the failover lease{2}",
          after.name(),
          after.holder().orElseThrow().host(),
          after.lastMove().map(move -> ", because " + move.reason().detail()).orElse(""));
    }
  }

  /** See {@link io.mirrorctl.nbd.failover.FailoverAdmission#confirm}. */
  CompletableFuture<Optional<FailoverRecord>> confirm(UUID array) {
    CompletableFuture<Optional<FailoverRecord>> result = withTimeout();
    then(loaded.thenCompose(_ -> reload(array)), result, _ -> confirm(array, result));
    return result;
  }

  private void confirm(UUID array, CompletableFuture<Optional<FailoverRecord>> result) {
    Entry entry = entry(array);
    FailoverRecord record = entry.observer.record();
    if (entry.version.isEmpty()) {
      result.complete(Optional.empty());
    } else {
      write(
          array,
          record,
          entry.version,
          result,
          () -> result.complete(Optional.of(record)),
          () -> confirm(array, result));
    }
  }

  /**
   * Writes a record if it still has the given version.
   *
   * @param onConflict runs after the record has been read again
   */
  private void write(
      UUID array,
      FailoverRecord record,
      OptionalInt version,
      CompletableFuture<?> result,
      Runnable onWritten,
      Runnable onConflict) {
    then(
        records.put(array.toString(), FailoverCodec.encode(record), version),
        result,
        outcome -> {
          switch (outcome) {
            case RecordUpdateResult.Done(int written) -> {
              observe(array, record, OptionalInt.of(written));
              onWritten.run();
            }
            case RecordUpdateResult.VersionConflict _ ->
                then(reload(array), result, _ -> onConflict.run());
            case RecordUpdateResult.NotMember _ ->
                result.completeExceptionally(new IOException("the node has left the cluster"));
          }
        });
  }

  private <T> CompletableFuture<T> withTimeout() {
    var result = new CompletableFuture<T>();
    Future<?> timer =
        env.after(Timeouts.FAILOVER_REQUEST, () -> result.completeExceptionally(noZooKeeper()));
    BackgroundTasks.onCompletion(result, (_, _) -> timer.cancel(false));
    return result;
  }

  private static IOException noZooKeeper() {
    return new IOException("ZooKeeper does not answer");
  }

  /**
   * Runs the next step of an operation on the sequential executor. A failure of either step fails
   * the operation, and an operation that has timed out takes no further step.
   */
  private <T> void then(
      CompletableFuture<T> step, CompletableFuture<?> operation, Consumer<T> next) {
    BackgroundTasks.onCompletion(
        step,
        (value, failure) ->
            serial.execute(() -> {
              try {
                if (failure != null) {
                  operation.completeExceptionally(failure);
                } else if (!operation.isDone()) {
                  next.accept(value);
                }
              } catch (UncheckedIOException e) {
                operation.completeExceptionally(e.getCause());
              }
            }));
  }
}
