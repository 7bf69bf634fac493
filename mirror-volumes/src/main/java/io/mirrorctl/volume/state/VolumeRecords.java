package io.mirrorctl.volume.state;

import static java.util.Objects.requireNonNull;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.volume.state.VolumeRecord.State;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;

/**
 * The cached view of a {@link VolumeStore}, and the rules for changing it. Every change holds the
 * store's lock and finds its record by the array's UUID, so that it never affects a later volume of
 * the same name and never recreates a missing record.
 *
 * <p>Threading: any thread. Only {@link #cached}, {@link #invalidate} and the queries about owners
 * do not block.
 */
public final class VolumeRecords {
  private static final System.Logger LOG = System.getLogger(VolumeRecords.class.getName());
  private static final Duration OWNER_POLL_INTERVAL = Duration.ofMillis(100);

  /** How long a command waits for another operation on the same volume. */
  public static final Duration COMMAND_TIMEOUT = Duration.ofSeconds(30);

  /** All records at one moment, in the order of their keys. */
  public record View(Map<String, VolumeRecord> byKey) {
    public View {
      byKey = Collections.unmodifiableMap(new TreeMap<>(byKey));
    }

    public Collection<VolumeRecord> all() {
      return byKey.values();
    }

    /** Returns the volume that holds a name. */
    public Optional<VolumeRecord> named(String name) {
      return Optional.ofNullable(byKey.get(name)).filter(VolumeRecord::exists);
    }

    /** Returns the volume with a name, which must be ready. */
    public VolumeRecord ready(String name) throws ArrayException {
      VolumeRecord record =
          named(name)
              .orElseThrow(() ->
                  ArrayException.failed(
                      "%s is not a volume; mirrorctl status lists the volumes".formatted(name)));
      if (record.state() != State.READY) {
        throw ArrayException.failed(
            "%s is still being created; mirrorctl status shows what it waits for".formatted(name));
      }
      return record;
    }

    public Optional<VolumeRecord> find(UUID array) {
      return keyOf(array).map(byKey::get);
    }

    /** Returns a record's key. If an interrupted move has left two keys, the name counts. */
    private Optional<String> keyOf(UUID array) {
      return byKey.entrySet().stream()
          .filter(entry -> entry.getValue().uuid().equals(array))
          .min(Comparator.comparing(entry -> !entry.getKey().equals(entry.getValue().name())))
          .map(Map.Entry::getKey);
    }

    /** Returns the records that remain after {@link VolumeRecords#removeDeleted}. */
    public View withoutDeleted(UUID array) {
      Map<String, VolumeRecord> rest = new TreeMap<>(byKey);
      rest.values()
          .removeIf(record -> record.uuid().equals(array) && record.state() == State.DELETED);
      return new View(rest);
    }

    public Set<VolumeFile> claimedFiles() {
      return all().stream().flatMap(VolumeRecord::claimedFiles).collect(Collectors.toSet());
    }
  }

  /** A function that changes one record. It must be idempotent. */
  @FunctionalInterface
  public interface Mutation {
    VolumeRecord apply(VolumeRecord current) throws IOException;
  }

  /** A task that runs under the store's lock. It must not access a pool. */
  @FunctionalInterface
  public interface Locked<T> {
    T run(View current) throws IOException;
  }

  private final VolumeStore store;
  private final VolumeHost host;
  private final Env env;
  private final AtomicLong changes = new AtomicLong();
  private final ReentrantLock loadLock = new ReentrantLock();

  /** The volumes for which a thread of this process has an {@link Ownership}. */
  private final Set<UUID> owned = ConcurrentHashMap.newKeySet();

  private volatile View cached = new View(Map.of());
  private volatile Map<UUID, ScheduleRecord> schedules = Map.of();
  private volatile Map<UUID, VolumeOrigin> origins = Map.of();
  private volatile Replication replication = Replication.NONE;
  private volatile Set<UUID> drainedPools = Set.of();
  private volatile Fills fills = Fills.NONE;
  private volatile long loadedChanges = -1;
  private long loadedIncarnation;

  public VolumeRecords(VolumeStore store, VolumeHost host, Env env) {
    this.store = store;
    this.host = host;
    this.env = env;
  }

  /** Returns the records as they were last read. */
  public View cached() {
    return cached;
  }

  /** Returns whether the records have been read at least once. */
  public boolean isLoaded() {
    return loadedChanges >= 0;
  }

  public void invalidate() {
    changes.incrementAndGet();
  }

  /** Returns a number that increases whenever the records may have changed. */
  public long changeCount() {
    return changes.get();
  }

  /** Returns the records, with all changes of which this node has been notified. */
  public View current() throws IOException {
    loadLock.lock();
    try {
      long count = changes.get();
      // A new incarnation may have joined an erased or restored store.
      long incarnation = host.incarnation();
      if (count != loadedChanges || incarnation != loadedIncarnation) {
        schedules = store.readSchedules();
        origins = store.readOrigins();
        replication = store.readReplication();
        cached = new View(store.readAll());
        loadedChanges = count;
        loadedIncarnation = incarnation;
      }
      return cached;
    } finally {
      loadLock.unlock();
    }
  }

  /** Returns the records, with all changes that any node has made. */
  public View latest() throws IOException {
    return locked(current -> current);
  }

  /** Works like {@link View#named} on the {@link #latest} records, but reads only one of them. */
  public Optional<VolumeRecord> readOne(String name) throws IOException {
    var found = new AtomicReference<Optional<VolumeRecord>>(Optional.empty());
    try (Closeable _ = store.lock()) {
      try {
        store.update(
            name,
            stored -> {
              found.set(stored);
              return stored;
            });
      } catch (ArrayException _) {
        // The record may be unreadable, or belong to an ordinary array.
        return new View(store.readAll()).named(name);
      }
    }
    return requireNonNull(found.get()).filter(VolumeRecord::exists);
  }

  /** Runs a task under the lock. The cached records then include its changes. */
  public <T> T locked(Locked<T> task) throws IOException {
    long before = changes.get();
    T result;
    try (Closeable _ = store.lock()) {
      result = task.run(new View(store.readAll()));
    }
    if (changes.get() != before) {
      try {
        var _ = current();
      } catch (IOException e) {
        LOG.log(Level.DEBUG, "cannot read the changed records yet; will retry", e);
      }
    }
    return result;
  }

  /** Changes the record of an array and returns the result, or empty if there is no record. */
  @CanIgnoreReturnValue
  public Optional<VolumeRecord> change(UUID array, Mutation mutation) throws IOException {
    return locked(current -> change(current, array, mutation));
  }

  /** Works like {@link #change(UUID, Mutation)}, for a caller that holds the lock. */
  @CanIgnoreReturnValue
  public Optional<VolumeRecord> change(View current, UUID array, Mutation mutation)
      throws IOException {
    Optional<String> key = current.keyOf(array);
    if (key.isEmpty()) {
      return Optional.empty();
    }
    VolumeRecord before = current.find(array).orElseThrow();
    VolumeRecord after = mutation.apply(before);
    write(key.get(), Optional.of(before), Optional.of(after));
    return Optional.of(after);
  }

  /** Stores the record of a volume whose name is free. The caller holds the lock. */
  public void insert(View current, VolumeRecord record) throws IOException {
    releaseName(current, record.name());
    write(record.name(), Optional.empty(), Optional.of(record));
  }

  /**
   * Frees the key of a deleted or forgotten volume. A deleted volume's record moves to a key of its
   * own, so that its trash never becomes part of another array. The caller holds the lock.
   */
  public void releaseName(View current, String name) throws IOException {
    VolumeRecord record = current.byKey().get(name);
    if (record == null) {
      return;
    }
    if (record.exists()) {
      throw ArrayException.failed(
          "a volume named %s already exists; use another name".formatted(name));
    }
    if (record.state() == State.DELETED) {
      String key = VolumeRecord.retiredKey(record.uuid());
      write(key, Optional.ofNullable(current.byKey().get(key)), Optional.of(record));
    }
    write(name, Optional.of(record), Optional.empty());
  }

  /** Stores the trash of an array that has no record. The caller holds the lock. */
  public void insertDeleted(VolumeRecord record) throws IOException {
    write(VolumeRecord.retiredKey(record.uuid()), Optional.empty(), Optional.of(record));
  }

  /** Returns whether a name has no record, or that of a readable volume. Requires the lock. */
  public boolean isReadable(String name) throws IOException {
    try {
      store.update(name, stored -> stored);
      return true;
    } catch (ArrayException e) {
      return false;
    }
  }

  /** Removes the records of a deleted volume. The caller holds the lock. */
  public void removeDeleted(View current, UUID array) throws IOException {
    for (Map.Entry<String, VolumeRecord> entry : current.byKey().entrySet()) {
      if (entry.getValue().uuid().equals(array) && entry.getValue().state() == State.DELETED) {
        write(entry.getKey(), Optional.of(entry.getValue()), Optional.empty());
      }
    }
  }

  private void write(String key, Optional<VolumeRecord> before, Optional<VolumeRecord> after)
      throws IOException {
    if (before.equals(after)) {
      return;
    }
    try {
      store.update(
          key,
          stored -> {
            // The store repeats the function after a lost response.
            if (!stored.equals(before) && !stored.equals(after)) {
              throw new IOException(
                  "the record of %s changed during the operation; try again".formatted(key));
            }
            return after;
          });
    } finally {
      invalidate();
    }
  }

  /** Returns the schedules as {@link #current} has last read them. */
  public Map<UUID, ScheduleRecord> schedules() {
    return schedules;
  }

  public Map<UUID, ScheduleRecord> readSchedules() throws IOException {
    return store.readSchedules();
  }

  /** Replaces or removes the schedule of a volume. The caller holds the lock. */
  public void setSchedule(UUID array, Optional<ScheduleRecord> schedule) throws IOException {
    try {
      store.setSchedule(array, schedule);
    } finally {
      invalidate();
    }
  }

  /** Returns the origins as {@link #current} has last read them. */
  public Map<UUID, VolumeOrigin> origins() {
    return origins;
  }

  public Map<UUID, VolumeOrigin> readOrigins() throws IOException {
    return store.readOrigins();
  }

  /** Stores or removes the origin of a volume. The caller holds the lock. */
  public void setOrigin(UUID array, Optional<VolumeOrigin> origin) throws IOException {
    try {
      store.setOrigin(array, origin);
    } finally {
      invalidate();
    }
  }

  /** Returns the records of the replications as {@link #current} has last read them. */
  public Replication replication() {
    return replication;
  }

  public Replication readReplication() throws IOException {
    return store.readReplication();
  }

  /** Changes the record of a replica. The function must be idempotent. */
  public void updateReplica(String name, UnaryOperator<Optional<ReplicaRecord>> change)
      throws IOException {
    update(change, noted -> store.updateReplica(name, noted));
  }

  /** Changes the record of a source. The function must be idempotent. */
  public void updateSource(UUID array, UnaryOperator<Optional<SourceRecord>> change)
      throws IOException {
    update(change, noted -> store.updateSource(array, noted));
  }

  @FunctionalInterface
  private interface Update<T> {
    void run(UnaryOperator<T> change) throws IOException;
  }

  /** Most updates change nothing, and should not cause the records and the pools to be read. */
  private <T> void update(UnaryOperator<T> change, Update<T> update) throws IOException {
    var hasChanged = new AtomicBoolean();
    try {
      update.run(stored -> {
        T next = change.apply(stored);
        hasChanged.compareAndSet(false, !next.equals(stored));
        return next;
      });
    } finally {
      if (hasChanged.get()) {
        invalidate();
      }
    }
  }

  /** Returns the drained pools as they were last read. */
  public Set<UUID> drainedPools() {
    return drainedPools;
  }

  @CanIgnoreReturnValue
  public Set<UUID> readDrainedPools() throws IOException {
    Set<UUID> pools = Collections.unmodifiableSet(new TreeSet<>(store.readDrainedPools()));
    drainedPools = pools;
    return pools;
  }

  /** Returns the fills as they were last read. */
  public Fills fills() {
    return fills;
  }

  /** Reads the fills, unless no volume is being created. */
  public void readFills(View current) throws IOException {
    if (current.all().stream().anyMatch(record -> record.state() == State.CREATING)) {
      fills = store.readFills();
    }
  }

  /** Records fills, and drops those that have ended. The caller holds the lock. */
  public void addFills(View current, List<Fills.Fill> added) throws IOException {
    Predicate<UUID> isCreating =
        array -> current.find(array).filter(one -> one.state() == State.CREATING).isPresent();
    store.updateFills(known -> known.retaining(isCreating).plus(added));
  }

  /** Drops the fills of a volume. After a failure, {@link #addFills} does so later. */
  public void dropFills(UUID array) {
    try {
      store.updateFills(known -> known.retaining(other -> !other.equals(array)));
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot drop the fills of a volume", e);
    }
  }

  public Optional<RollbackRecord> readRollback(UUID array) throws IOException {
    return store.readRollback(array);
  }

  public void writeRollback(UUID array, Optional<RollbackRecord> record) throws IOException {
    store.writeRollback(array, record);
  }

  public Departures readDepartures(UUID array) throws IOException {
    return store.readDepartures(array);
  }

  public void updateDepartures(UUID array, UnaryOperator<Departures> change) throws IOException {
    store.updateDepartures(array, change);
  }

  public void setDrained(UUID pool, boolean drained) throws IOException {
    try (Closeable _ = store.lock()) {
      store.setDrained(pool, drained);
    }
    readDrainedPools();
    invalidate();
  }

  /** Returns whether some node may be working on a volume's files. */
  public boolean isBusy(VolumeRecord record) {
    return owned.contains(record.uuid()) || isOwnedElsewhere(record);
  }

  private boolean isOwnedElsewhere(VolumeRecord record) {
    return record.owner() != VolumeRecord.NO_OWNER
        && record.owner() != host.incarnation()
        && !host.hasDeparted(record.owner());
  }

  /** Returns the ownership of a volume whose record the caller is about to insert. */
  public Ownership ownNew(UUID array) {
    owned.add(array);
    return new Ownership(array);
  }

  /** Makes this thread the only one in the cluster that works on a volume's files. */
  public Ownership own(VolumeRecord record, Duration timeout) throws IOException {
    long deadline = env.millis() + timeout.toMillis();
    while (true) {
      Optional<Ownership> ownership = tryOwn(record.uuid());
      if (ownership.isPresent()) {
        return ownership.get();
      }
      if (env.millis() >= deadline) {
        throw ArrayException.failed(
            "another operation on %s is in progress; try again later".formatted(record.name()));
      }
      Waits.sleep(OWNER_POLL_INTERVAL, env);
    }
  }

  /** Works like {@link #own}, but returns empty instead of waiting. */
  public Optional<Ownership> tryOwn(UUID array) throws IOException {
    if (!owned.add(array)) {
      return Optional.empty();
    }
    boolean acquired = false;
    try {
      var ownership = new Ownership(array);
      ownership.record =
          change(array, now -> isOwnedElsewhere(now) ? now : now.withOwner(ownership.incarnation));
      acquired = ownership.record.filter(now -> now.owner() != ownership.incarnation).isEmpty();
      return acquired ? Optional.of(ownership) : Optional.empty();
    } finally {
      if (!acquired) {
        owned.remove(array);
      }
    }
  }

  /**
   * The exclusive right to work on the files of one volume; see {@link VolumeRecord#owner}. It ends
   * with the incarnation that acquired it, even if the process rejoins the cluster.
   */
  public final class Ownership implements AutoCloseable {
    private final UUID array;
    private final long incarnation = host.incarnation();
    private Optional<VolumeRecord> record = Optional.empty();

    private Ownership(UUID array) {
      this.array = array;
    }

    /** Returns the record after the owner's last change, unless the volume had ceased to exist. */
    public Optional<VolumeRecord> existing() {
      return record.filter(VolumeRecord::exists);
    }

    /** Returns the record after the owner's last change. */
    public VolumeRecord record() throws IOException {
      return existing().orElseThrow(Ownership::removed);
    }

    /** Stores the new record with this owner. The caller holds the lock. */
    public void insert(View current, VolumeRecord created) throws IOException {
      record = Optional.of(created.withOwner(incarnation));
      VolumeRecords.this.insert(current, record.get());
    }

    /** Changes the record, provided that the volume still exists and has this owner. */
    @CanIgnoreReturnValue
    public VolumeRecord change(Mutation mutation) throws IOException {
      return locked(current -> change(current, mutation));
    }

    /** Works like {@link #change(Mutation)}, for a caller that holds the lock. */
    public VolumeRecord change(View current, Mutation mutation) throws IOException {
      check();
      record =
          VolumeRecords.this.change(
              current,
              array,
              now -> {
                if (!now.exists()) {
                  throw removed();
                }
                if (now.owner() != incarnation) {
                  throw superseded();
                }
                return mutation.apply(now);
              });
      return record.orElseThrow(Ownership::removed);
    }

    /** Throws if another node may have taken over. Call this before each change of a pool. */
    public void check() throws IOException {
      if (host.incarnation() != incarnation || host.hasDeparted(incarnation)) {
        throw superseded();
      }
    }

    private static IOException removed() {
      return ArrayException.failed("the volume was deleted or forgotten during the operation");
    }

    private static IOException superseded() {
      return new IOException(
          "this node left the cluster during the operation; repeat the command to see its outcome");
    }

    /** Ends the ownership. If the record cannot be changed now, the loop does so later. */
    @Override
    public void close() {
      try {
        if (record.filter(last -> last.owner() == incarnation).isPresent()) {
          VolumeRecords.this.change(
              array,
              now -> now.owner() == incarnation ? now.withOwner(VolumeRecord.NO_OWNER) : now);
        }
      } catch (IOException e) {
        LOG.log(Level.DEBUG, "cannot release a volume yet; will retry", e);
      } finally {
        owned.remove(array);
      }
    }
  }
}
