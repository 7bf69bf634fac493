package io.mirrorctl.core.array;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.MirroredWriteOperation;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ArrayNoteArea;
import io.mirrorctl.core.format.ArrayNoteArea.Note;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A short text, such as a LUN label, that a higher layer stores on an array's member disks. The
 * note moves with the disks, and is also copied to disks that are added later. Linux md and earlier
 * releases of mirrorctl do not modify the note.
 *
 * <p>The note can become obsolete if the array is used by a program that does not update notes. A
 * clean stop records the array's event count in the note, which is called sealing the note. If the
 * array's event count differs from the recorded count at the next assembly, another program has
 * used the array without updating the note.
 *
 * <p>Threading: may be used from any thread. If several nodes use the array, they must agree on
 * which of them writes the note.
 */
public final class ArrayNote {
  private static final System.Logger LOG = System.getLogger(ArrayNote.class.getName());

  private final ArrayAccessMode access;
  private final UUID uuid;
  private final MemberSetManager members;
  private final MemberWriteDispatcher writes;
  private final MetadataAreaLocator areas;
  private final DiskIdentityMonitor identityMonitor;
  private final ClusterPort cluster;
  private final Env env;
  private final ReentrantLock writeLock = new ReentrantLock();

  /**
   * Whether this node has read or written the note on the member disks. The note causes no disk I/O
   * until it is first used.
   */
  private volatile boolean used;

  private final long eventsAtAssembly;

  ArrayNote(
      ArrayAccessMode access,
      UUID uuid,
      MemberSetManager members,
      MemberWriteDispatcher writes,
      MetadataAreaLocator areas,
      DiskIdentityMonitor identityMonitor,
      ClusterPort cluster,
      Env env) {
    this.access = access;
    this.uuid = uuid;
    this.members = members;
    this.writes = writes;
    this.areas = areas;
    this.identityMonitor = identityMonitor;
    this.cluster = cluster;
    this.env = env;
    this.eventsAtAssembly = members.current().events();
  }

  /**
   * Returns whether the note might be obsolete. A clean stop seals the note by recording the
   * array's event count in it. A sealed note becomes stale when a program uses the array without
   * updating the note.
   */
  public boolean isStale(Note note) {
    return note.seal() != 0 && note.seal() != eventsAtAssembly;
  }

  /**
   * Removes the event count that the last clean stop stored in the note. Call this method after
   * assembly. A count that was left in the note would become outdated, and the note would then
   * appear stale after a crash. A note that is already stale remains so until it is replaced.
   */
  public void maintain() throws IOException {
    if (access.isReadOnly()) {
      return;
    }
    writeLock.lock();
    try {
      Optional<Note> note = readNewest().note();
      if (note.isPresent()) {
        used = true;
        if (note.get().seal() != 0 && !isStale(note.get())) {
          write(note.get().withSeal(0));
        }
      }
    } finally {
      writeLock.unlock();
    }
  }

  /**
   * Records the array's event count in the note. This method is called during a clean stop, after
   * the last superblock update.
   */
  void seal() {
    if (!used || cluster.isShared()) {
      return;
    }
    writeLock.lock();
    try {
      Optional<Note> note = readNewest().note().filter(found -> !isStale(found));
      MemberSet set = members.current();
      for (MirrorLeg leg : set.inSync()) {
        Optional<ArrayNoteArea> area = area(leg.member());
        if (note.isPresent() && area.isPresent()) {
          area.get().write(leg.member().device(), uuid, note.get().withSeal(set.events()));
        }
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot mark the LUN label as up to date: {1}",
          access.name(),
          e.getMessage());
    } finally {
      writeLock.unlock();
    }
  }

  /**
   * Returns the most recently written note. If the note was cleared, its text is empty. Disks that
   * have an older note are updated in the background, unless the array is read-only.
   *
   * @return the note, or empty if none was ever written
   * @throws IOException if no in-sync disk could be read
   */
  public Optional<Note> read() throws IOException {
    used = true;
    NewestNote newest = readNewest();
    if (newest.isAnyDiskOutdated() && !access.isReadOnly()) {
      env.ioWhenPossible(this::rewriteOnAllDisks);
    }
    return newest.note();
  }

  /**
   * The result of reading the note from the disks.
   *
   * @param isAnyDiskOutdated whether any disk lacks the newest note
   */
  private record NewestNote(Optional<Note> note, boolean isAnyDiskOutdated) {}

  private NewestNote readNewest() throws IOException {
    List<Optional<Note>> all = new ArrayList<>();
    IOException failure = new DeviceException(IoFailure.GONE, "no disk of " + access.name());
    for (MirrorLeg leg : members.current().inSync()) {
      try {
        Optional<ArrayNoteArea> area = area(leg.member());
        if (area.isPresent()) {
          all.add(area.get().read(leg.member().device(), uuid));
        } else {
          failure = null;
        }
      } catch (IOException e) {
        failure = e;
      }
    }
    if (all.isEmpty() && failure != null) {
      throw failure;
    }
    Optional<Note> newest =
        all.stream().flatMap(Optional::stream).max(Comparator.comparingLong(Note::number));
    return new NewestNote(newest, all.stream().anyMatch(one -> !one.equals(newest)));
  }

  /**
   * Replaces the text of the note. The text is durable on all disks when this method returns.
   *
   * @param text the new text, or an empty string to clear the note
   * @return the sequence number of the note, or 0 if a disk has no room for the text, in which case
   *     the previous note is cleared
   */
  public long write(String text) throws IOException {
    return write(text, 0);
  }

  /**
   * Writes a note like {@link #write(String)}, and stores the given {@link Note#attributes} with
   * it.
   */
  public long write(String text, int attributes) throws IOException {
    used = true;
    writeLock.lock();
    try {
      boolean fits = text.getBytes(UTF_8).length <= ArrayNoteArea.MAX_TEXT_BYTES;
      long number = readNewest().note().map(Note::number).orElse(0L) + 1;
      write(new Note(number, fits ? text : "", attributes, 0));
      return fits && hasRoom() ? number : 0;
    } finally {
      writeLock.unlock();
    }
  }

  private boolean hasRoom() {
    return members.current().writable().stream().allMatch(leg -> area(leg.member()).isPresent());
  }

  private void write(Note note) throws IOException {
    writes
        .newWrite(
            new SectorRange(0, 0),
            MirroredWriteOperation.Durability.THIS_WRITE,
            () -> {},
            leg -> {
              identityMonitor.check(leg);
              Optional<ArrayNoteArea> area = area(leg.member());
              if (area.isPresent()) {
                area.get().write(leg.member().device(), uuid, note);
              }
            })
        .runUntilAcknowledgeable();
  }

  /** Copies the note to a disk when its rebuild starts or when it becomes an in-sync member. */
  void onEvent(ArrayEvent event) {
    boolean isNewDisk =
        event instanceof ArrayEvent.RecoveryStarted || event instanceof ArrayEvent.MemberInSync;
    if (used && isNewDisk && !access.isReadOnly()) {
      env.ioWhenPossible(this::rewriteOnAllDisks);
    }
  }

  private void rewriteOnAllDisks() {
    writeLock.lock();
    try {
      Optional<Note> note = readNewest().note();
      if (note.isPresent()) {
        write(note.get());
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot copy the LUN label to a new disk: {1}",
          access.name(),
          e.getMessage());
    } finally {
      writeLock.unlock();
    }
  }

  /**
   * Returns the area in which the given member stores the note, if the member has such an area. A
   * caller that writes the note must have entered the {@code MemberIoQuiesceGate}. Without the
   * gate, the bitmap could be resized concurrently, which would move the note area.
   */
  private Optional<ArrayNoteArea> area(Member member) {
    Superblock superblock = member.superblock();
    if (!OwnershipClaimArea.supportsDevice(member.device())) {
      return Optional.empty();
    }
    return ArrayNoteArea.of(superblock, areas.slotSectors(superblock));
  }
}
