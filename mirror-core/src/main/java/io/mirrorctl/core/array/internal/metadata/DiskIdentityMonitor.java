package io.mirrorctl.core.array.internal.metadata;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.MemberMetadataVerifier.Mismatch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.block.WrongDiskException;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Verifies that each member device of an array still refers to the expected disk. After a
 * reconnection, the disk that responds must pass an {@linkplain MemberMetadataVerifier identity
 * check}. A disk that fails the check is treated as offline. Local disks never reconnect, so they
 * are {@linkplain #check checked} periodically instead. A local disk can change its identity if its
 * file is overwritten with another file, or if its volume is mapped to different storage.
 *
 * <p>Threading: safe to call from any thread. No lock is held while a disk is read.
 */
public final class DiskIdentityMonitor {
  private static final System.Logger LOG = System.getLogger(DiskIdentityMonitor.class.getName());

  /**
   * The minimum interval between two identity checks of a local disk at the {@code BRIEF} level.
   */
  private static final long CHECK_INTERVAL_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The time for which this node tolerates a disk that lacks the writes of other nodes. This grace
   * period gives a node that has lost access to the disk enough time to stop using the array.
   */
  private static final long LAG_GRACE_NANOS = TimeUnit.SECONDS.toNanos(60);

  /** The thoroughness of a disk check. */
  public enum CheckLevel {
    /**
     * Checks that the disk contains the writes that this node has made. The check is skipped if the
     * disk was checked within the last second.
     */
    BRIEF,
    /**
     * Checks that the disk contains the writes of other nodes as well as this node's writes. A disk
     * that lacks another node's writes is reported only after a grace period.
     */
    FULL_WITH_GRACE,
    /**
     * Checks that the disk contains the writes of other nodes as well as this node's writes. A disk
     * that lacks another node's writes is immediately treated as a clone rather than the shared
     * member.
     */
    FULL
  }

  private final MemberSetManager members;
  private final MemberMetadataVerifier verifier;
  private final boolean isShared;
  private final Consumer<ArrayEvent> events;
  private final Ticker ticker;
  private final Map<UUID, ExpectedDisk> expectedDisks = new ConcurrentHashMap<>();
  private volatile Consumer<String> onForeignOwner = _ -> {};
  private volatile Consumer<String> onLastMemberLost = _ -> {};

  public DiskIdentityMonitor(
      MemberSetManager members,
      MemberMetadataVerifier verifier,
      boolean isShared,
      Consumer<ArrayEvent> events,
      Ticker ticker) {
    this.members = members;
    this.verifier = verifier;
    this.isShared = isShared;
    this.events = events;
    this.ticker = ticker;
  }

  /**
   * Records the UUID of the disk that this device should refer to. The disk does not need to have a
   * superblock yet. If the connection is lost before the superblock is written, the operation on
   * the disk fails.
   *
   * @param uuid the disk's device UUID
   */
  public void add(BlockDevice device, UUID uuid) {
    if (device instanceof VolatileCacheDevice disk) {
      var expected = new ExpectedDisk(device.name(), uuid, disk.isRemote());
      MemberSet set = members.current();
      expectedDisks.keySet().removeIf(other -> !set.has(other)); // These disks have left the array.
      expectedDisks.put(uuid, expected);
      disk.setConnectionCheck(expected);
    }
    if (device instanceof AbandonableDevice member) {
      member.listenForShutdown();
    }
  }

  /**
   * Starts monitoring the identity of a member whose superblock has already been read. The disk is
   * verified immediately, because the device may have reconnected since the superblock was read.
   *
   * @param checkAllSlots whether to compare the traces of other nodes with those on another member
   * @throws ArrayException if the device now refers to a different disk
   */
  public void add(Member member, boolean checkAllSlots) throws ArrayException {
    add(member.device(), member.uuid());
    ExpectedDisk expected = expectedDisks.get(member.uuid());
    if (expected == null || !expected.isRemote) {
      return;
    }
    Optional<Mismatch> other;
    try {
      other = verifier.findMismatch(member.device(), member.uuid(), checkAllSlots);
    } catch (IOException e) {
      return; // The array itself handles a disk that cannot be read.
    }
    if (other.isPresent()) {
      throw ArrayException.failed(
          "another disk has appeared at %s in place of the one that was opened; the new disk has %s"
              .formatted(member, other.get().description()));
    }
  }

  /**
   * Sets the listeners to call when the array must stop on this node. Each listener receives the
   * reason.
   *
   * @param foreignOwnerListener called if another process has the array in use
   * @param lastMemberListener called if a different disk has replaced the last member that has all
   *     data
   */
  public void setLossListeners(
      Consumer<String> foreignOwnerListener, Consumer<String> lastMemberListener) {
    onForeignOwner = foreignOwnerListener;
    onLastMemberLost = lastMemberListener;
  }

  /**
   * Performs a quick check of the disk's identity before a metadata write; see {@link
   * #check(MirrorLeg, CheckLevel)}. The check is needed because the metadata write may be the first
   * write after an idle period.
   */
  public void check(MirrorLeg leg) throws DeviceException {
    check(leg, CheckLevel.BRIEF);
  }

  /**
   * Checks whether a local disk is still the expected one, and fails the member if a different disk
   * has taken its place. A disk that cannot be read passes the check, because the array handles
   * read errors separately.
   *
   * @throws DeviceException if the device refers to a different disk
   */
  public void check(MirrorLeg leg, CheckLevel level) throws DeviceException {
    ExpectedDisk expected = expectedDisks.get(leg.member().uuid());
    if (expected == null || (expected.isRemote && !(level != CheckLevel.BRIEF && isShared))) {
      return;
    }
    Mismatch mismatch = expected.verify(leg.member().device(), level).orElse(null);
    if (mismatch == null) {
      return;
    }
    var cause =
        new DeviceException(
                IoFailure.GONE,
                "a different disk has appeared at %s; the new disk has %s"
                    .formatted(leg.member(), mismatch.description()))
            .selfExplanatory();
    String reason = "%s has %s".formatted(leg.member(), mismatch.description());
    if (mismatch.isUsedElsewhere()) {
      onForeignOwner.accept(reason);
    } else if (!members.markFailing(new ParallelMemberIo.Failure(leg, cause))) {
      onLastMemberLost.accept(reason);
    }
    throw cause;
  }

  /**
   * Returns the members whose address now refers to the wrong disk. A member remains in the result
   * until its server exports the correct disk again.
   */
  public List<ArrayWait> waits() {
    MemberSet set = members.current();
    return expectedDisks.values().stream()
        .filter(expected -> expected.isRemote && set.has(expected.uuid))
        .map(expected -> expected.found)
        .filter(found -> found != null)
        .<ArrayWait>map(found ->
            new ArrayWait.OtherDisk(
                found.disk,
                found.contents,
                TimeUnit.NANOSECONDS.toMillis(ticker.read() - found.since)))
        .toList();
  }

  /** An unexpected disk at a member's address, and the ticker time when it was first seen. */
  private record UnexpectedDisk(String disk, String contents, long since) {}

  private final class ExpectedDisk implements VolatileCacheDevice.ConnectionCheck {
    private final String name;
    private final UUID uuid;
    private final boolean isRemote;
    private volatile @Nullable UnexpectedDisk found;
    private volatile long lastCheckNanos = ticker.read();

    /**
     * The time at which the disk was first found to be lagging. A lagging disk shows all writes
     * from this node, but not all writes from other nodes. The value is null if the disk is not
     * lagging.
     */
    private volatile @Nullable Long laggingSince;

    ExpectedDisk(String name, UUID uuid, boolean isRemote) {
      this.name = name;
      this.uuid = uuid;
      this.isRemote = isRemote;
    }

    Optional<Mismatch> verify(BlockDevice disk, CheckLevel level) {
      long startNanos = ticker.read();
      if (level == CheckLevel.BRIEF && startNanos - lastCheckNanos < CHECK_INTERVAL_NANOS) {
        return Optional.empty();
      }
      try {
        Optional<Mismatch> mismatch = verifier.findMismatch(disk, uuid, level != CheckLevel.BRIEF);
        lastCheckNanos = startNanos;
        if (level == CheckLevel.FULL_WITH_GRACE && isWithinGracePeriod(mismatch, startNanos)) {
          return Optional.empty();
        }
        recordResult(mismatch);
        return mismatch;
      } catch (IOException e) {
        return Optional.empty();
      }
    }

    private boolean isWithinGracePeriod(Optional<Mismatch> mismatch, long now) {
      if (mismatch.filter(Mismatch::lacksOnlyPeerWrites).isEmpty()) {
        laggingSince = null;
        return false;
      }
      Long since = laggingSince;
      if (since == null) {
        laggingSince = now;
      }
      return since == null || now - since < LAG_GRACE_NANOS;
    }

    @Override
    public void check(BlockDevice disk) throws IOException {
      Optional<Mismatch> mismatch = verifier.findMismatch(disk, uuid, true);
      recordResult(mismatch);
      if (mismatch.isPresent()) {
        throw new WrongDiskException(
            "a different disk now responds at this address; the new disk has "
                + mismatch.get().description());
      }
    }

    private void recordResult(Optional<Mismatch> mismatch) {
      UnexpectedDisk before = found;
      if (mismatch.isEmpty()) {
        found = null;
        return;
      }
      String contents = mismatch.get().description();
      if (before == null || !before.contents.equals(contents)) {
        found = new UnexpectedDisk(name, contents, before == null ? ticker.read() : before.since);
        LOG.log(
            Level.WARNING,
            "{0} is not used because a different disk has appeared at that address; the new disk has {1}",
            name,
            contents);
        events.accept(new ArrayEvent.OtherDisk(name, contents));
      }
    }
  }
}
