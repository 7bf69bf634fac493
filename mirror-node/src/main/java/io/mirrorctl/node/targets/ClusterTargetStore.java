package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.Maps;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.record.RecordUpdateResult;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordCodec;
import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import java.util.function.UnaryOperator;

/**
 * The store for a cluster's targets. The targets are kept in records that all nodes share; see
 * docs/reference/formats.md. Any node may read the records. To change a target that other heads
 * also serve, a head must hold the {@link TargetChangeLock}.
 */
public final class ClusterTargetStore implements TargetStore {
  private static final String HEAD = "head";

  private final Lockspace.Node node;
  private final ClusterTextRecordStore targets;
  private final ClusterTextRecordStore luns;
  private final ClusterTextRecordStore heads;
  private final ClusterTextRecordStore numbers;
  private final ClusterTextRecordStore configDigestRecords;
  private final Map<Integer, SingleWriterRecord> ownRegistrations = new HashMap<>();

  /**
   * Creates the store.
   *
   * @param node one incarnation of this node
   */
  public ClusterTargetStore(Lockspace.Node node) {
    this.node = node;
    this.targets = new ClusterTextRecordStore(node, "targets");
    this.luns = new ClusterTextRecordStore(node, "luns");
    this.heads = new ClusterTextRecordStore(node, "heads");
    this.numbers = new ClusterTextRecordStore(node, "numbers");
    this.configDigestRecords = new ClusterTextRecordStore(node, "configured");
  }

  /**
   * Registers a task that runs whenever the targets or their heads might have changed. The task
   * must not block.
   */
  public void watch(Runnable task) throws IOException {
    var _ = Await.response(targets.watch(task), "watching the targets");
    var _ = Await.response(heads.watch(task), "watching the heads of the targets");
  }

  @Override
  public List<TargetRecord> read() throws IOException {
    List<TargetRecord> all = new ArrayList<>();
    for (String name : Await.response(targets.names(), "listing the targets")) {
      Optional<ClusterTextRecord> record =
          Await.response(targets.read(name), "reading target " + name);
      if (record.isPresent()) {
        all.add(decode(name, record.get().text()));
      }
    }
    return all;
  }

  private static TargetRecord decode(String name, String text) throws IOException {
    try {
      TargetRecord target = TargetRecord.decode(text);
      checkArgument(target.name().equals(name), "the record belongs to %s", target.name());
      return target;
    } catch (IOException | IllegalArgumentException e) {
      throw new IOException(
          "the cluster's record of target %s cannot be used: %s; run the same release on all nodes"
              .formatted(name, e.getMessage()),
          e);
    }
  }

  private SingleWriterRecord targetRecord(String name) {
    // Another head may have changed the record.
    return new SingleWriterRecord(targets, name, "target " + name);
  }

  @Override
  public void put(TargetRecord target) throws IOException {
    targetRecord(target.name()).write(target.encode());
  }

  @Override
  public void remove(String name) throws IOException {
    targetRecord(name).remove();
    numbersOf(name).remove();
    sessions().update(name, _ -> Optional.empty());
  }

  @Override
  public SessionJournal.Store sessions() {
    var records = new ClusterTextRecordStore(node, "iscsi-sessions");
    return new SessionJournal.Store() {
      @Override
      public Optional<String> read(String target) throws IOException {
        return Await.response(records.read(target), "reading the sessions of " + target)
            .map(ClusterTextRecord::text);
      }

      @Override
      public void update(String target, UnaryOperator<Optional<String>> change) throws IOException {
        records.update(target, "recording the sessions of " + target, change::apply);
      }

      @Override
      public long head() {
        return node.standing().incarnation();
      }

      @Override
      public boolean isGone(long head) {
        return node.standing().isGone(head);
      }
    };
  }

  private SingleWriterRecord numbersOf(String target) {
    return new SingleWriterRecord(numbers, target, "the former LUN numbers of " + target);
  }

  @Override
  public ReleasedLunNumbers releasedNumbers(String target) throws IOException {
    Optional<String> text = numbersOf(target).read();
    try {
      return text.map(ReleasedLunNumbers::decode).orElse(ReleasedLunNumbers.NONE);
    } catch (IllegalArgumentException e) {
      throw new IOException(
          "the cluster's record of the former LUN numbers of %s cannot be used: %s"
              .formatted(target, e.getMessage()),
          e);
    }
  }

  @Override
  public void putReleasedNumbers(String target, ReleasedLunNumbers released) throws IOException {
    numbersOf(target).write(released.encode());
  }

  private SingleWriterRecord lunRecord(UUID array) {
    return new SingleWriterRecord(luns, array.toString(), "the LUN record of array " + array);
  }

  @Override
  public LunRecordStore lunRecordStore(UUID array) {
    SingleWriterRecord record = lunRecord(array);
    return new LunRecordStore() {
      @Override
      public Optional<LunRecord> load() throws IOException {
        Optional<String> text = record.read();
        return text.isPresent() ? Optional.of(LunRecordCodec.decode(text.get())) : Optional.empty();
      }

      @Override
      public boolean canLoseRecord() {
        // A missing LUN record has been lost, because the record is written before a target refers
        // to the array.
        return true;
      }

      @Override
      public int maxBytes() {
        return ClusterTextRecordStore.MAX_BYTES;
      }

      @Override
      public void save(LunRecord changed) throws IOException {
        record.write(LunRecordCodec.encode(changed));
      }
    };
  }

  /** Returns whether an array is a LUN whose stored record has an unfinished SANITIZE. */
  public boolean isSanitizing(UUID array) throws IOException {
    return lunRecordStore(array)
            .load()
            .flatMap(LunRecord::sanitizing)
            .filter(wipe -> !wipe.failed())
            .isPresent()
        && read().stream().anyMatch(target -> target.lun(array).isPresent());
  }

  /** Returns the WWIDs in all valid LUN records. The records are read concurrently. */
  Map<UUID, Long> wwids() throws IOException {
    var reads = Maps.toMap(luns(), array -> luns.read(array.toString()));
    Map<UUID, Long> all = new HashMap<>();
    for (var read : reads.entrySet()) {
      Await.response(read.getValue().exceptionally(_ -> Optional.empty()), "reading a LUN record")
          .flatMap(ClusterTargetStore::identity)
          .ifPresent(wwid -> all.put(read.getKey(), wwid));
    }
    return all;
  }

  private static Optional<Long> identity(ClusterTextRecord record) {
    try {
      return Optional.of(LunRecordCodec.decode(record.text()).identity());
    } catch (IOException e) {
      return Optional.empty(); // The head that serves the LUN reports the damaged record.
    }
  }

  /** Returns the arrays that have a LUN record. */
  List<UUID> luns() throws IOException {
    return Await.response(luns.names(), "listing the LUN records").stream()
        .map(UUID::fromString)
        .toList();
  }

  @Override
  public void removeLun(UUID array) throws IOException {
    lunRecord(array).remove();
  }

  /** Returns the texts of all {@link TargetConfigDigests} records, by name. */
  Map<String, String> configDigests() throws IOException {
    Map<String, String> all = new HashMap<>();
    for (String name :
        Await.response(configDigestRecords.names(), "listing the configuration digests")) {
      configDigestsOf(name).read().ifPresent(text -> all.put(name, text));
    }
    return all;
  }

  void putConfigDigests(String name, String text) throws IOException {
    configDigestsOf(name).write(text);
  }

  private SingleWriterRecord configDigestsOf(String name) {
    return new SingleWriterRecord(configDigestRecords, name, "the configuration digests of a node");
  }

  // The active head of the failover targets

  /**
   * Returns whether this node was the last to serve the targets and did not stop cleanly. An
   * unclean stop means that the node crashed or lost its lease.
   */
  public boolean wasInterrupted(String name) throws IOException {
    return activeHead().filter(last -> last.name().equals(name)).isPresent();
  }

  /** Notifies the other nodes that this node serves the targets. */
  public void announceServing(String name) throws IOException {
    headRecord().write("%d %s\n".formatted(node.standing().incarnation(), name));
  }

  /** Notifies the other nodes that this node no longer serves the targets. */
  public void announceStopped() throws IOException {
    headRecord().remove();
  }

  private SingleWriterRecord headRecord() {
    return new SingleWriterRecord(heads, HEAD, "the record of the node that serves the targets");
  }

  /**
   * A node that has announced itself as the server of the targets. That node might have died since
   * the announcement.
   */
  record ActiveHead(String name, long incarnation) {}

  /** Returns the last node that announced that it serves the targets. */
  Optional<ActiveHead> activeHead() throws IOException {
    return Await.response(heads.read(HEAD), "reading which node serves the targets")
        .map(record -> record.text().strip().split(" ", 2))
        .filter(parts -> parts.length == 2 && parts[0].matches("[0-9]{1,18}"))
        .map(parts -> new ActiveHead(parts[1], Long.parseLong(parts[0])));
  }

  /** Returns whether the given incarnation can no longer serve targets. */
  boolean isGone(long incarnation) {
    return node.standing().isGone(incarnation);
  }

  // The heads of the multi-head targets

  /** Returns the latest registration of each head. */
  IscsiHeadsSnapshot heads() throws IOException {
    var all = new ArrayList<IscsiHeadsSnapshot.Head>();
    for (String name : Await.response(heads.names(), "listing the heads")) {
      Optional<ClusterTextRecord> record =
          name.equals(HEAD)
              ? Optional.empty()
              : Await.response(heads.read(name), "reading the entry of head %s".formatted(name));
      if (record.isPresent()) {
        IscsiHeadRegistration entry = IscsiHeadRegistration.decode(record.get().text());
        all.add(new IscsiHeadsSnapshot.Head(entry, !isGone(entry.incarnation())));
      }
    }
    return IscsiHeadsSnapshot.of(all);
  }

  /** Publishes this head's registration to the other heads. */
  void publish(IscsiHeadRegistration entry) throws IOException {
    ownRegistrations
        .computeIfAbsent(
            entry.group(),
            group ->
                new SingleWriterRecord(heads, Integer.toString(group), "the entry of this head"))
        .write(entry.encode());
  }

  /**
   * Removes the registration of a head that is down, unless that head has rejoined in the meantime.
   * The caller must ensure that no other node removes the registration at the same time.
   */
  void forget(IscsiHeadRegistration registration) throws IOException {
    var record =
        new SingleWriterRecord(
            heads,
            Integer.toString(registration.group()),
            "the entry of head %s".formatted(registration.node()));
    Optional<String> text = record.read();
    if (text.isPresent()) {
      if (IscsiHeadRegistration.decode(text.get()).incarnation() != registration.incarnation()) {
        throw new IOException(registration.node() + " has rejoined the cluster");
      }
      record.remove(); // The removal succeeds only for the version that was read.
    }
  }

  @Override
  public void close() {
    // The records remain for the next head.
  }

  /**
   * A cluster record that only this node writes, because this node holds the record's lock.
   *
   * <p>Threading: one thread at a time.
   */
  private static final class SingleWriterRecord {
    private final ClusterTextRecordStore store;
    private final String name;
    private final String description;

    /** The version of the stored record, or empty if there is no record. */
    private OptionalInt version = OptionalInt.empty();

    /** Whether {@link #version} is known to be current. */
    private boolean versionKnown;

    /**
     * Creates a handle for the record.
     *
     * @param description the description for messages, such as "target a"
     */
    SingleWriterRecord(ClusterTextRecordStore store, String name, String description) {
      this.store = store;
      this.name = name;
      this.description = description;
    }

    Optional<String> read() throws IOException {
      Optional<ClusterTextRecord> found =
          Await.response(store.read(name), "reading " + description);
      version = found.map(one -> OptionalInt.of(one.version())).orElseGet(OptionalInt::empty);
      versionKnown = true;
      return found.map(ClusterTextRecord::text);
    }

    /**
     * Writes the record durably. If this method fails, the record may nevertheless have been
     * written.
     */
    void write(String text) throws IOException {
      prepareChange();
      try {
        version =
            OptionalInt.of(
                versionOrThrow(
                    Await.response(store.put(name, text, version), "writing " + description)));
        versionKnown = true;
      } catch (IllegalArgumentException e) {
        versionKnown = true;
        throw new IOException("%s cannot be stored: %s".formatted(description, e.getMessage()), e);
      }
    }

    void remove() throws IOException {
      prepareChange();
      if (version.isPresent()) {
        int _ =
            versionOrThrow(
                Await.response(store.remove(name, version.getAsInt()), "removing " + description));
      }
      version = OptionalInt.empty();
      versionKnown = true;
    }

    /**
     * Prepares for a change to the record. This method reads the record's version from the store if
     * the cached version may be out of date. After this call, the cached version counts as stale
     * until a change succeeds.
     */
    private void prepareChange() throws IOException {
      if (!versionKnown) {
        var _ = read();
      }
      versionKnown = false;
    }

    private int versionOrThrow(RecordUpdateResult outcome) throws IOException {
      return switch (outcome) {
        case RecordUpdateResult.Done(int newVersion) -> newVersion;
        case RecordUpdateResult.VersionConflict _ ->
            throw new IOException(
                description + " was changed by another node meanwhile; try again");
        case RecordUpdateResult.NotMember _ ->
            throw new IOException(
                description + " was not changed: this node is no longer a member of its cluster");
      };
    }
  }
}
