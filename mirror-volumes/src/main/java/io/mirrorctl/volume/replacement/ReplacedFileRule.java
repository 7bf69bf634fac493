package io.mirrorctl.volume.replacement;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.DamageRecord;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.volume.state.Departures;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.IntStream;

/**
 * Decides whether a replaced file may be removed. Its pool can return weeks later with the only
 * good copy of the data, so the decision is made at the time of the removal.
 */
public record ReplacedFileRule(ReplacedFile replaced, MirrorArray array, PoolInventory pools) {
  static final String DEGRADED = "its volume does not have all copies in sync";
  static final String DIVERGED = "it may hold writes that the other copies lack";

  /** Returns whether the file is a whole copy, and the volume lacks one. Does not block. */
  boolean lacksCopies() {
    return array.status().degraded() && !replaced.unfinished();
  }

  /** Returns why the contents of the file require it to be kept. */
  Optional<String> checkFile() throws IOException {
    if (mayHaveDiverged(array.status())) {
      return Optional.of(DIVERGED);
    }
    // A lost member has missed the writes, and therefore has no better copy of uncertain sectors.
    if (replaced.wasMoved()) {
      array.damage().refresh();
      BadBlockLog uncertain = array.damage().findings().uncertain();
      if (!uncertain.isEmpty()
          && pools.call(
              replaced.file().pool(), pool -> replaced.differsIn(uncertain, array, pool))) {
        return Optional.of("it holds another version of its volume's uncertain sectors");
      }
    }
    return Optional.empty();
  }

  /**
   * Returns why the state of the array requires the file to be kept. This method accesses all
   * members, because an idle array has not noticed that they are unreachable.
   */
  Optional<String> checkArray() throws IOException {
    for (MemberStatus member : inSync(array.status())) {
      array.control().probe(member.devNumber());
    }
    if (mayLackData()) {
      return Optional.of("its volume has damaged sectors, bad blocks or read errors");
    }
    boolean needsResync = !replaced.unfinished() && array.status().neededChunks() > 0;
    return lacksCopies() || needsResync ? Optional.of(DEGRADED) : Optional.empty();
  }

  private boolean mayLackData() throws IOException {
    array.damage().refresh();
    return hasFlaws(array) || array.reAdd().mayDiscardOnlyCopy();
  }

  /** Returns whether known damage or read errors keep all replaced files. Does not block. */
  public static boolean hasFlaws(MirrorArray array) {
    DamageRecord findings = array.damage().findings();
    List<MemberStatus> copies = inSync(array.status());
    return !findings.damaged().isEmpty()
        || !findings.differing().isEmpty()
        || copies.stream().anyMatch(copy -> copy.badSectors() > 0)
        || copies.stream().allMatch(copy -> copy.readErrors() > 0);
  }

  /** Returns whether the file was used alone or later than the array, or cannot show otherwise. */
  private boolean mayHaveDiverged(ArrayStatus status) {
    if (!(replaced.own() instanceof SuperblockReadResult.Valid(Superblock own))) {
      return !replaced.unfinished();
    }
    // An interrupted change of the members can leave a new file ahead of the array.
    return !own.setUuid().equals(status.uuid())
        || own.events() > status.events() + (replaced.unfinished() ? DiskFailure.MAX_LAG : 0)
        || (own.isActive() && peers(own).isEmpty());
  }

  /**
   * Returns whether the file is unchanged since it left the volume, and one of its peers continued
   * without it. Earlier releases record no departures, so that peer must then be in sync now.
   */
  boolean isMerelyOld(Departures departures) {
    if (replaced.asMember().isEmpty()) {
      return true;
    }
    Superblock own = replaced.asMember().orElseThrow();
    return departures
        .allOf(replaced.file())
        .map(left -> own.events() <= left.events() && hasPeerIn(own, left.remaining()))
        .reduce(Boolean::logicalOr)
        .orElseGet(() -> hasPeerIn(own, MemberView.of(array).inSyncNumbers()));
  }

  private static boolean hasPeerIn(Superblock own, List<Integer> numbers) {
    return peers(own).stream().anyMatch(numbers::contains);
  }

  /** Returns whether the file and other former members were last used as an array of their own. */
  boolean wasUsedSeparately(VolumeRecord record) throws IOException {
    if (replaced.unfinished() || replaced.asMember().isEmpty()) {
      return false;
    }
    Superblock own = replaced.asMember().orElseThrow();
    List<Integer> peers = peers(own);
    MemberView members = MemberView.of(array);
    boolean hasCurrentPeer = hasPeerIn(own, members.inSyncNumbers());
    List<Integer> companions = new ArrayList<>();
    for (VolumeFile file : record.claimedFiles().toList()) {
      if (!file.equals(replaced.file()) && !members.isInUse(file)) {
        // A file that an operator has left out may belong to a newer array.
        superblockOf(file, !hasCurrentPeer && isLeftToOperator(file, record))
            .filter(other -> other.isActive() && peers(other).contains(own.devNumber()))
            .filter(other -> Math.abs(other.events() - own.events()) <= 1)
            .ifPresent(other -> companions.add(other.devNumber()));
      }
    }
    return companions.containsAll(peers);
  }

  private static boolean isLeftToOperator(VolumeFile file, VolumeRecord record) {
    return record.trash().contains(new Trash(file, Reason.KEPT))
        || record.copy(file).filter(VolumeRecord.Copy::excluded).isPresent();
  }

  private Optional<Superblock> superblockOf(VolumeFile file, boolean required) throws IOException {
    try {
      return pools.readSuperblock(file).examinable();
    } catch (IOException e) {
      if (required) {
        throw new IOException(pools.cached().describe(file) + " cannot be read", e);
      }
      return Optional.empty();
    }
  }

  /** Returns the device numbers of the members with which a file was last used. */
  private static List<Integer> peers(Superblock own) {
    return IntStream.range(0, own.devRoles().length())
        .filter(number -> number != own.devNumber() && own.roleOf(number) < own.raidDisks())
        .boxed()
        .toList();
  }

  private static List<MemberStatus> inSync(ArrayStatus status) {
    return status.members().stream()
        .filter(member -> member.state() instanceof MemberState.InSync)
        .toList();
  }
}
