package io.mirrorctl.node.daemon.arrays;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.cluster.PeerAddedDiskFinder;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Supplier;

/**
 * Finds this node's path to a disk that another node is adding to an array. The search starts when
 * the other node announces the disk. The locator tries three places: the location that the operator
 * specified, the name that the other node uses for the disk, and this node's scan paths. A disk is
 * identified by its device UUID. The other node repeats its announcement for as long as it tries to
 * add the disk. Once the announcements stop, the locator forgets the disk.
 *
 * <p>Threading: thread-safe.
 */
public final class PeerAddedDiskLocator {
  /**
   * The time after which the announcement of a new disk expires. This time is several times longer
   * than the retry interval of the node that is adding the disk.
   */
  private static final long EXPIRY_MILLIS = Duration.ofSeconds(10).toMillis();

  private final DiskOpener disks;
  private final MemberDiskScanner scanner;
  private final Supplier<List<String>> hostDevices;
  private final EventFeed events;
  private final Env env;

  /** Guarded by this. */
  private final List<AnnouncedDisk> pending = new ArrayList<>();

  /** The state of an announced disk; guarded by the enclosing instance. */
  private static final class AnnouncedDisk {
    private final String array;
    private final UUID device;
    private final String disk;
    private Optional<String> location = Optional.empty();
    private boolean missing;
    private boolean reported;
    private long lastRequestMillis;
    private final long sinceMillis;

    private AnnouncedDisk(PeerAddedDiskFinder.Announcement announcement, long now) {
      sinceMillis = now;
      array = announcement.array();
      device = announcement.device();
      disk = announcement.disk();
    }

    private boolean matches(PeerAddedDiskFinder.Announcement other) {
      return array.equals(other.array()) && device.equals(other.device());
    }
  }

  /**
   * A disk that this node is searching for.
   *
   * @param name the disk's name on the node that adds it
   */
  public record PendingDisk(String name, String deviceUuid, long millis) {}

  public PeerAddedDiskLocator(
      DiskOpener disks, MemberDiskScanner scanner, EventFeed events, Env env) {
    this(disks, scanner, PersistentDeviceNameResolver.HOST::blockDevices, events, env);
  }

  PeerAddedDiskLocator(
      DiskOpener disks,
      MemberDiskScanner scanner,
      Supplier<List<String>> hostDevices,
      EventFeed events,
      Env env) {
    this.hostDevices = hostDevices;
    this.disks = disks;
    this.scanner = scanner;
    this.events = events;
    this.env = env;
  }

  /**
   * Returns the disks that other nodes are adding to an array and that this node has not found yet.
   */
  public synchronized List<PendingDisk> pendingDisks(String array) {
    removeExpired();
    return pending.stream()
        .filter(one -> one.array.equals(array))
        .map(one ->
            new PendingDisk(one.disk, MdUuid.format(one.device), env.millis() - one.sinceMillis))
        .toList();
  }

  /** Searches for a disk on behalf of an array. */
  PeerAddedDiskFinder.Result find(
      PeerAddedDiskFinder.Announcement announcement, OpenDiskSet.Opener opener) throws IOException {
    Optional<String> confirmedLocation;
    AnnouncedDisk known;
    synchronized (this) {
      known = trackAnnouncement(announcement);
      if (known.missing) {
        pending.remove(known);
        return new PeerAddedDiskFinder.Missing();
      }
      confirmedLocation = known.location;
    }
    Optional<String> location =
        confirmedLocation
            .or(() -> findByAnnouncedName(announcement))
            .or(() -> scanner.find(announcement.device()))
            .or(() -> findAmongHostDevices(announcement));
    if (location.isEmpty()) {
      reportOnce(known);
      return new PeerAddedDiskFinder.NotFound();
    }
    BlockDevice found = opener.open(location.get());
    synchronized (this) {
      pending.removeIf(one -> one.matches(announcement));
    }
    return new PeerAddedDiskFinder.Found(found);
  }

  /** Returns the state of an announcement. The caller must hold this locator's lock. */
  private AnnouncedDisk trackAnnouncement(PeerAddedDiskFinder.Announcement announcement) {
    removeExpired();
    AnnouncedDisk known =
        pending.stream()
            .filter(one -> one.matches(announcement))
            .findFirst()
            .orElseGet(() -> register(announcement));
    known.lastRequestMillis = env.millis();
    return known;
  }

  private AnnouncedDisk register(PeerAddedDiskFinder.Announcement announcement) {
    var added = new AnnouncedDisk(announcement, env.millis());
    pending.add(added);
    return added;
  }

  private synchronized void reportOnce(AnnouncedDisk disk) {
    if (!disk.reported) {
      disk.reported = true;
      events.publish(
          NodeEventFactory.diskAnnounced(events.now(), disk.array, disk.disk, disk.device));
    }
  }

  /**
   * Searches all block devices of the host for a new disk. The search by UUID is safe for a new
   * disk, because its UUID was generated moments ago and cannot have been cloned yet. The search
   * ignores any disk that has been an array member before, because such a disk might have clones
   * with the same UUID.
   */
  private Optional<String> findAmongHostDevices(PeerAddedDiskFinder.Announcement announcement) {
    if (!announcement.disk().startsWith("/dev/")) {
      return Optional.empty();
    }
    return new MemberDiskScanner(hostDevices.get(), disks, env)
        .find(announcement.device())
        .filter(
            disk -> disks.readSuperblock(disk).filter(own -> own.devRoles().isEmpty()).isPresent());
  }

  private Optional<String> findByAnnouncedName(PeerAddedDiskFinder.Announcement announcement) {
    String name;
    try {
      name = DiskOpener.canonicalName(announcement.disk());
    } catch (IllegalArgumentException e) {
      return Optional.empty();
    }
    return readDeviceUuid(name).filter(announcement.device()::equals).map(_ -> name);
  }

  /**
   * Opens a disk that is being added, in read-only mode. Opening succeeds even if a faulty member
   * has the same address as the new disk.
   */
  public BlockDevice openReadOnly(String disk) throws IOException {
    return disks.open(disk, new DeviceAccess.ReadOnly());
  }

  private Optional<UUID> readDeviceUuid(String disk) {
    return disks.readSuperblock(disk).map(Superblock::deviceUuid);
  }

  /**
   * Records the operator-supplied location of a disk that another node is adding to an array.
   *
   * @throws ArrayException if no disk is being added, or the specified disk is not the disk being
   *     added
   */
  public void confirm(String array, String disk) throws ArrayException {
    UUID found =
        readDeviceUuid(disk)
            .orElseThrow(() ->
                ArrayException.failed(
                    "%s has no superblock that this node can read, so it is not the disk that is being added to %s"
                        .formatted(disk, array)));
    synchronized (this) {
      List<AnnouncedDisk> candidates = requirePending(array);
      AnnouncedDisk announced =
          candidates.stream()
              .filter(one -> one.device.equals(found))
              .findFirst()
              .orElseThrow(() ->
                  ArrayException.failed(
                      "%s has the device UUID %s, but the disk being added to %s has %s"
                          .formatted(
                              disk,
                              MdUuid.format(found),
                              array,
                              candidates.stream()
                                  .map(one ->
                                      "%s (%s)".formatted(MdUuid.format(one.device), one.disk))
                                  .toList())));
      announced.location = Optional.of(disk);
    }
  }

  /**
   * Records the operator's statement that the disk is not and will not be available on this node.
   *
   * @throws ArrayException if no disk is being added to the array
   */
  public synchronized void markMissing(String array) throws ArrayException {
    requirePending(array).forEach(one -> one.missing = true);
  }

  /** Returns the pending announcements of an array. The caller must hold the lock. */
  private ImmutableList<AnnouncedDisk> requirePending(String array) throws ArrayException {
    removeExpired();
    ImmutableList<AnnouncedDisk> found =
        pending.stream().filter(one -> Objects.equals(one.array, array)).collect(toImmutableList());
    if (found.isEmpty()) {
      throw ArrayException.failed(
          "no disk that is being added to %s is waiting for confirmation on this node"
              .formatted(array));
    }
    return found;
  }

  /** Removes expired announcements. The caller must hold the lock. */
  private void removeExpired() {
    long now = env.millis();
    pending.removeIf(one -> now - one.lastRequestMillis > EXPIRY_MILLIS);
  }
}
