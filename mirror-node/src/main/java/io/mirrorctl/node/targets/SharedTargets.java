package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.Maps;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.PutOutcome;
import io.mirrorctl.dlm.record.SharedRecord;
import io.mirrorctl.dlm.record.SharedRecords;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordCodec;
import io.mirrorctl.scsi.state.LunStore;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;

/**
 * The targets of a cluster, in records that its nodes share: docs/reference/formats.md. Any node
 * reads them; a target is changed only by its one head, or by a head that has the {@link
 * TargetTurn}.
 */
public final class SharedTargets implements TargetStore {
  private static final String HEAD = "head";

  private final Lockspace.Node node;
  private final SharedRecords targets;
  private final SharedRecords luns;
  private final SharedRecords heads;
  private final SharedRecords numbers;
  private final SharedRecords configured;
  private final Map<Integer, OwnRecord> own = new HashMap<>();

  /**
   * @param node one incarnation of it
   */
  public SharedTargets(Lockspace.Node node) {
    this.node = node;
    this.targets = new SharedRecords(node, "targets");
    this.luns = new SharedRecords(node, "luns");
    this.heads = new SharedRecords(node, "heads");
    this.numbers = new SharedRecords(node, "numbers");
    this.configured = new SharedRecords(node, "configured");
  }

  /** Runs a task whenever targets, or their heads, may have changed; it must not block. */
  public void watch(Runnable task) throws IOException {
    var _ = Await.answer(targets.watch(task), "watching the targets");
    var _ = Await.answer(heads.watch(task), "watching who serves the targets");
  }

  @Override
  public List<TargetRecord> read() throws IOException {
    List<TargetRecord> all = new ArrayList<>();
    for (String name : Await.answer(targets.names(), "the names of the targets")) {
      Optional<SharedRecord> record = Await.answer(targets.read(name), "reading target " + name);
      if (record.isPresent()) {
        all.add(decode(name, record.get().text()));
      }
    }
    return all;
  }

  private static TargetRecord decode(String name, String text) throws IOException {
    try {
      TargetRecord target = TargetRecord.decode(text);
      checkArgument(target.name().equals(name), "it is that of %s", target.name());
      return target;
    } catch (IOException | IllegalArgumentException e) {
      throw new IOException(
          "what the cluster knows of target %s cannot be used: %s; run the same release on all nodes"
              .formatted(name, e.getMessage()),
          e);
    }
  }

  private OwnRecord target(String name) {
    return new OwnRecord(targets, name, "target " + name); // another head may have changed it
  }

  @Override
  public void put(TargetRecord target) throws IOException {
    target(target.name()).write(target.encode());
  }

  @Override
  public void remove(String name) throws IOException {
    target(name).remove();
    numbersOf(name).remove();
  }

  private OwnRecord numbersOf(String target) {
    return new OwnRecord(numbers, target, "the numbers of " + target);
  }

  @Override
  public LunNumbers numbers(String target) throws IOException {
    Optional<String> text = numbersOf(target).read();
    try {
      return text.map(LunNumbers::decode).orElse(LunNumbers.NONE);
    } catch (IllegalArgumentException e) {
      throw new IOException(
          "what the cluster knows of the numbers of %s cannot be used: %s"
              .formatted(target, e.getMessage()),
          e);
    }
  }

  @Override
  public void putNumbers(String target, LunNumbers now) throws IOException {
    numbersOf(target).write(now.encode());
  }

  private OwnRecord record(UUID array) {
    return new OwnRecord(luns, array.toString(), "what is reserved of array " + array);
  }

  @Override
  public LunStore lun(UUID array) {
    OwnRecord record = record(array);
    return new LunStore() {
      @Override
      public Optional<LunRecord> load() throws IOException {
        Optional<String> text = record.read();
        return text.isPresent() ? Optional.of(LunRecordCodec.decode(text.get())) : Optional.empty();
      }

      @Override
      public boolean canLose() {
        return true; // it is written before a target names the array
      }

      @Override
      public int mostBytes() {
        return SharedRecords.MOST_BYTES;
      }

      @Override
      public void save(LunRecord changed) throws IOException {
        record.write(LunRecordCodec.encode(changed));
      }
    };
  }

  /** Returns the WWIDs in all valid LUN records. The records are read concurrently. */
  Map<UUID, Long> identities() throws IOException {
    var reads = Maps.toMap(luns(), array -> luns.read(array.toString()));
    Map<UUID, Long> all = new HashMap<>();
    for (var read : reads.entrySet()) {
      Await.answer(read.getValue().exceptionally(_ -> Optional.empty()), "reading a LUN record")
          .flatMap(SharedTargets::identity)
          .ifPresent(wwid -> all.put(read.getKey(), wwid));
    }
    return all;
  }

  private static Optional<Long> identity(SharedRecord record) {
    try {
      return Optional.of(LunRecordCodec.decode(record.text()).identity());
    } catch (IOException e) {
      return Optional.empty(); // The head that serves the LUN reports the damaged record.
    }
  }

  /** Of which arrays there are records. */
  List<UUID> luns() throws IOException {
    return Await.answer(luns.names(), "the names of the LUNs").stream()
        .map(UUID::fromString)
        .toList();
  }

  @Override
  public void removeLun(UUID array) throws IOException {
    record(array).remove();
  }

  /** Returns the texts of all {@link ConfigDigests} records, by name. */
  Map<String, String> configDigests() throws IOException {
    Map<String, String> all = new HashMap<>();
    for (String name : Await.answer(configured.names(), "listing the configuration digests")) {
      configDigestsOf(name).read().ifPresent(text -> all.put(name, text));
    }
    return all;
  }

  void putConfigDigests(String name, String text) throws IOException {
    configDigestsOf(name).write(text);
  }

  private OwnRecord configDigestsOf(String name) {
    return new OwnRecord(configured, name, "the configuration digests of a node");
  }

  // which node serves them

  /** Whether this node was the last head and crashed or lost its lease instead of stopping. */
  public boolean wasInterrupted(String name) throws IOException {
    return server().filter(last -> last.name().equals(name)).isPresent();
  }

  /** Notifies the other nodes that this one serves the targets. */
  public void serves(String name) throws IOException {
    head().write("%d %s\n".formatted(node.standing().incarnation(), name));
  }

  /** Notifies the other nodes that this one no longer serves the targets. */
  public void rests() throws IOException {
    head().remove();
  }

  private OwnRecord head() {
    return new OwnRecord(heads, HEAD, "who serves the targets");
  }

  /** A node that has said so; it may be gone since. */
  record Server(String name, long incarnation) {}

  /** The last one that said that it serves them. */
  Optional<Server> server() throws IOException {
    return Await.answer(heads.read(HEAD), "who serves the targets")
        .map(record -> record.text().strip().split(" ", 2))
        .filter(parts -> parts.length == 2 && parts[0].matches("[0-9]{1,18}"))
        .map(parts -> new Server(parts[1], Long.parseLong(parts[0])));
  }

  /** Whether that incarnation of a node can serve no more. */
  boolean isGone(long incarnation) {
    return node.standing().isGone(incarnation);
  }

  // which nodes serve them together

  /** What the heads last reported about themselves. */
  Heads heads() throws IOException {
    var all = new ArrayList<Heads.Head>();
    for (String name : Await.answer(heads.names(), "the names of the heads")) {
      Optional<SharedRecord> record =
          name.equals(HEAD)
              ? Optional.empty()
              : Await.answer(heads.read(name), "what head %s says of itself".formatted(name));
      if (record.isPresent()) {
        HeadEntry entry = HeadEntry.decode(record.get().text());
        all.add(new Heads.Head(entry, !isGone(entry.incarnation())));
      }
    }
    return Heads.of(all);
  }

  /** Publishes this head's entry to the others. */
  void tell(HeadEntry entry) throws IOException {
    own.computeIfAbsent(
            entry.group(),
            group -> new OwnRecord(heads, Integer.toString(group), "what this head says of itself"))
        .write(entry.encode());
  }

  /**
   * Removes the entry of a head that is gone, unless the head is back. No other node does so at the
   * same time.
   */
  void forget(HeadEntry gone) throws IOException {
    var record =
        new OwnRecord(
            heads, Integer.toString(gone.group()), "what %s says of itself".formatted(gone.node()));
    Optional<String> text = record.read();
    if (text.isPresent()) {
      if (HeadEntry.decode(text.get()).incarnation() != gone.incarnation()) {
        throw new IOException(gone.node() + " is back");
      }
      record.remove(); // only what was read
    }
  }

  @Override
  public void close() {
    // the records stay, for the next one
  }

  /**
   * A record of the cluster that no other node writes, as this one has a lock.
   *
   * <p>Threading: one thread at a time.
   */
  private static final class OwnRecord {
    private final SharedRecords kind;
    private final String name;
    private final String what;

    /** Of what is there; empty if nothing is. */
    private OptionalInt version = OptionalInt.empty();

    /** Whether that is so. */
    private boolean known;

    /**
     * @param what for messages, as in "target a"
     */
    OwnRecord(SharedRecords kind, String name, String what) {
      this.kind = kind;
      this.name = name;
      this.what = what;
    }

    Optional<String> read() throws IOException {
      Optional<SharedRecord> found = Await.answer(kind.read(name), "reading " + what);
      version = found.map(one -> OptionalInt.of(one.version())).orElseGet(OptionalInt::empty);
      known = true;
      return found.map(SharedRecord::text);
    }

    /** Durable when it returns; if it fails, it may have been written all the same. */
    void write(String text) throws IOException {
      learn();
      try {
        version =
            OptionalInt.of(done(Await.answer(kind.put(name, text, version), "writing " + what)));
        known = true;
      } catch (IllegalArgumentException e) {
        known = true;
        throw new IOException("%s cannot be kept: %s".formatted(what, e.getMessage()), e);
      }
    }

    void remove() throws IOException {
      learn();
      if (version.isPresent()) {
        int _ = done(Await.answer(kind.remove(name, version.getAsInt()), "removing " + what));
      }
      version = OptionalInt.empty();
      known = true;
    }

    /** Nothing is known from here on, until a change has succeeded. */
    private void learn() throws IOException {
      if (!known) {
        var _ = read();
      }
      known = false;
    }

    private int done(PutOutcome outcome) throws IOException {
      return switch (outcome) {
        case PutOutcome.Done(int now) -> now;
        case PutOutcome.Outdated _ ->
            throw new IOException(what + " was changed by another node meanwhile; try again");
        case PutOutcome.Over _ ->
            throw new IOException(what + " was not changed: this node is out of its cluster");
      };
    }
  }
}
