package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.record.RecordUpdateResult;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordCodec;
import io.mirrorctl.scsi.state.LunRecordStore;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;

/**
 * The store for a LUN record that is kept in the cluster. Threading: may be used by one thread at a
 * time.
 */
final class ClusterLunRecordStore implements LunRecordStore {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final int MAX_POLLS = 50;

  private final IscsiHeadGroupMembership headGroup;
  private final UUID array;

  /**
   * An exception indicating that the cluster has lost a LUN record and that no head has restored
   * it.
   */
  static final class RecordLostException extends IOException {
    private static final long serialVersionUID = 1L;

    private RecordLostException(ClusterLunRecordStore record) {
      super(record + " is lost");
    }
  }

  /** The version of the record in the store. */
  private OptionalInt storedVersion = OptionalInt.empty();

  ClusterLunRecordStore(IscsiHeadGroupMembership headGroup, UUID array) {
    this.headGroup = headGroup;
    this.array = array;
  }

  @Override
  public boolean canLoseRecord() {
    return true;
  }

  @Override
  public int maxBytes() {
    return ClusterTextRecordStore.MAX_BYTES;
  }

  @Override
  public Optional<LunRecord> load() throws IOException {
    Optional<ClusterTextRecord> found =
        Await.uninterruptibly(headGroup.luns().read(array.toString()), "reading " + this);
    storedVersion = found.map(one -> OptionalInt.of(one.version())).orElseGet(OptionalInt::empty);
    if (found.isEmpty()) {
      return Optional.empty();
    }
    try {
      return Optional.of(LunRecordCodec.decode(found.get().text()));
    } catch (IOException e) {
      throw new IOException("%s cannot be used: %s".formatted(this, e.getMessage()), e);
    }
  }

  /**
   * Loads a LUN record that must exist. If the record is missing, this method waits briefly,
   * because another head might be about to restore the record from its own copy.
   *
   * @throws RecordLostException if no head restores the record
   */
  LunRecord loadRequired() throws IOException {
    Optional<LunRecord> found = load();
    for (int i = 0; i < MAX_POLLS && found.isEmpty(); i++) {
      sleepUntilNextPoll();
      found = load();
    }
    return found.orElseThrow(() -> new RecordLostException(this));
  }

  /** Sleeps until the next poll for the record. */
  void sleepUntilNextPoll() {
    try {
      headGroup.env().sleep(POLL_INTERVAL);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Replaces the record that all heads use. The change is durable when this method returns.
   *
   * @param old the previous record; the heads keep using this record if the cluster has lost the
   *     stored record
   */
  @Override
  public void replace(LunRecord old, LunRecord next) throws IOException {
    if (!tryPut(next)) {
      if (!load().orElse(old).equals(old)) {
        throw changedExternally();
      }
      save(next); // A head may have rewritten the record.
    }
  }

  @Override
  public void save(LunRecord record) throws IOException {
    if (!tryPut(record)) {
      throw changedExternally();
    }
  }

  /**
   * Writes the LUN record if the cluster has lost it. Another head might be restoring the record at
   * the same time.
   */
  @Override
  public boolean restore(LunRecord record) throws IOException {
    return load().isEmpty() && tryPut(record);
  }

  /**
   * Writes the record. Returns false if the stored record's version has changed since this object
   * last read or wrote the record.
   */
  private boolean tryPut(LunRecord next) throws IOException {
    String text = LunRecordCodec.encode(next);
    return switch (Await.uninterruptibly(
        headGroup.luns().put(array.toString(), text, storedVersion), "writing " + this)) {
      case RecordUpdateResult.Done(int version) -> {
        storedVersion = OptionalInt.of(version);
        yield true;
      }
      case RecordUpdateResult.VersionConflict _ -> false;
      case RecordUpdateResult.NotMember _ ->
          throw new IOException("this node is no longer in its cluster");
    };
  }

  private IOException changedExternally() {
    return new IOException("%s was changed by a node that is not an iSCSI head".formatted(this));
  }

  @Override
  public String toString() {
    return "the LUN record of array " + array;
  }
}
