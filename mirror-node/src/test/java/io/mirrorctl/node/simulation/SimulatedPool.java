package io.mirrorctl.node.simulation;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.pool.ImageBuilds;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.ImageProgress;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolContents;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.PoolStorage;
import io.mirrorctl.core.pool.RemovalTimer;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.core.pool.SpaceLedger;
import io.mirrorctl.node.daemon.PoolConfig;
import java.io.IOException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;

/** A pool in memory, which can become unreachable, hang, fill up, or show another disk. */
public final class SimulatedPool {
  /** The file system of a pool. */
  record Disk(
      UUID uuid,
      Map<MemberFileName, SimulatedPoolFile> files,
      Map<SnapshotId, SimulatedImages.Files> images) {
    Disk(UUID uuid, Map<MemberFileName, SimulatedPoolFile> files) {
      this(uuid, files, new LinkedHashMap<>());
    }

    Disk copy() {
      Map<MemberFileName, SimulatedPoolFile> copies = new TreeMap<>();
      files.forEach((name, file) -> copies.put(name, file.copy()));
      return new Disk(uuid, copies, new LinkedHashMap<>(images));
    }
  }

  private final SimulatedVolumes world;
  private final String host;
  private final String name;
  private final String location;
  private final UUID uuid;
  private final Map<Integer, Long> fenced = new HashMap<>();
  private final SimulatedImages images;
  private final SimulatedBuilds builds = new SimulatedBuilds(this);
  private Disk disk;
  private long capacity = 1L << 30;
  private boolean reachable = true;
  private boolean issuesTickets = true;
  private int sectorBytes = 512;
  private boolean full;
  private long foreignBytes;
  private double overcommit = 1;
  private boolean reflinks = true;
  private boolean mapsFiles = true;
  private boolean lists = true;
  private boolean buildsImages = true;
  private boolean comparesImages = true;
  private long lastAvailableNanos;
  private CompletableFuture<Void> responding = CompletableFuture.completedFuture(null);

  SimulatedPool(SimulatedVolumes world, String host, String name, String location, Disk disk) {
    this.location = location;
    this.world = world;
    this.host = host;
    this.name = name;
    this.uuid = disk.uuid();
    this.disk = disk;
    this.images = new SimulatedImages(world, this);
  }

  SimulatedImages images() {
    return images;
  }

  SimulatedBuilds builds() {
    return builds;
  }

  void setReflinks(boolean next) {
    reflinks = next;
  }

  String label() {
    return host + ":" + name;
  }

  String host() {
    return host;
  }

  String location() {
    return location;
  }

  PoolConfig config() {
    return new PoolConfig(name, uuid, location);
  }

  UUID uuid() {
    return uuid;
  }

  Disk disk() {
    return disk;
  }

  /** Mounts another file system at the pool's directory. */
  void mount(Disk next) {
    touch();
    disk = next;
  }

  /** Makes the pool behave like a server of an earlier release, whose removals never expire. */
  void disableTickets() {
    issuesTickets = false;
  }

  public void setReachable(boolean next) {
    touch();
    reachable = next;
  }

  private void touch() {
    if (isAvailable()) {
      lastAvailableNanos = world.simulation().nanos();
    }
  }

  void setSectorBytes(int bytes) {
    sectorBytes = bytes;
  }

  void setCapacity(long bytes) {
    capacity = bytes;
  }

  /** Sets whether foreign files occupy all free space. */
  void setFull(boolean next) {
    full = next;
  }

  boolean isFull() {
    return full || usedBytes() >= capacity;
  }

  void setForeignBytes(long bytes) {
    foreignBytes = bytes;
  }

  void setOvercommit(double factor) {
    overcommit = factor;
  }

  long usedBytes() {
    return full ? capacity : Math.min(capacity, space().usedBytes() + foreignBytes);
  }

  /** Makes every request wait until {@link #heal}. */
  public void hang() {
    if (responding.isDone()) {
      responding = new CompletableFuture<>();
    }
  }

  public void heal() {
    setReachable(true);
    responding.complete(null);
  }

  /** Forgets the fences, as a server does when the cluster has been reset. */
  void resetFences() {
    fenced.clear();
  }

  boolean isAvailable() {
    return reachable && disk.uuid().equals(uuid);
  }

  /** Returns whether the pool was available so recently that a valid check may have seen it. */
  boolean wasJustAvailable() {
    return isAvailable()
        || world.simulation().nanos() - lastAvailableNanos <= RemovalTimer.LIMIT.toNanos();
  }

  Map<Integer, Long> fences() {
    return Map.copyOf(fenced);
  }

  boolean isFenced(PoolCaller caller) {
    return caller
        .identity()
        .filter(self -> self.incarnation() <= fenced.getOrDefault(self.node(), -1L))
        .isPresent();
  }

  boolean serves(SimulatedPoolFile file) {
    return isAvailable()
        && (disk.files().containsValue(file)
            || builds.files().containsValue(file)
            || disk.images().values().stream()
                .anyMatch(one -> one.image() == file || one.manifest() == file));
  }

  /** Waits for a message to arrive. */
  void travel(PoolCaller user) {
    user.delay();
    responding.join();
  }

  Pool seenBy(PoolCaller caller) {
    return new Client(caller);
  }

  /** Sets whether measurements finish. Otherwise, each ends as if a file had just been renamed. */
  void setMapsFiles(boolean next) {
    mapsFiles = next;
  }

  /** Sets whether the server compares and marks images, which earlier releases do not. */
  void setComparesImages(boolean next) {
    comparesImages = next;
  }

  /** Makes the pool refuse builds, as a server of release 0.6 does, so that damage remains. */
  void disableBuilds() {
    buildsImages = false;
  }

  /** Sets whether listings succeed. The files stay accessible. */
  void setLists(boolean next) {
    lists = next;
  }

  private SimulatedSpace space() {
    Map<Object, SimulatedPoolFile> files = new LinkedHashMap<>(disk.files());
    files.putAll(builds.files());
    images
        .files()
        .forEach((image, parts) -> {
          files.put(
              new ImageFileName(image.id(), ImageFileName.Kind.IMAGE, image.temporary()),
              parts.image());
          files.put(ImageFileName.manifest(image.id()), parts.manifest());
        });
    return new SimulatedSpace(files);
  }

  PoolStorage storage() {
    return new Storage();
  }

  private final class Storage implements PoolStorage {
    @Override
    public String name() {
      return label();
    }

    @Override
    public PoolContents contents() {
      List<PoolFile> members = new ArrayList<>();
      disk.files()
          .forEach((file, content) ->
              members.add(new PoolFile(file, content.size(), content.allocated())));
      List<PoolContents.Image> all = new ArrayList<>();
      images
          .files()
          .forEach((image, parts) ->
              all.add(
                  new PoolContents.Image(
                      image, parts.image().allocated() + parts.manifest().allocated())));
      return new PoolContents(capacity, usedBytes(), overcommit, reflinks, members, all);
    }

    @Override
    public List<MappedExtent> map(String file, long offset) throws PoolException {
      if (!mapsFiles) {
        throw failure(PoolException.Reason.NO_SUCH_FILE);
      }
      return space().map(file, offset);
    }
  }

  PoolException failure(PoolException.Reason reason) {
    return new PoolException(reason, label() + ": " + reason);
  }

  @FunctionalInterface
  private interface Effect {
    void run() throws PoolException;
  }

  private final class Client implements Pool, PoolImages, ImageBuilds {
    private final PoolCaller caller;

    Client(PoolCaller caller) {
      this.caller = caller;
    }

    private void arrive() throws PoolException {
      travel(caller);
      if (!isAvailable() || !caller.reaches(SimulatedPool.this)) {
        throw failure(PoolException.Reason.UNAVAILABLE);
      }
    }

    /** Runs a change, with an opportunity for a fault before it and before its response. */
    private void change(String operation, Effect effect) throws PoolException {
      caller.onStep("before " + operation, Optional.of(SimulatedPool.this));
      arrive();
      if (world.isClustered() && caller.identity().isEmpty()) {
        throw failure(PoolException.Reason.NOT_OWNER);
      }
      if (isFenced(caller)) {
        throw failure(PoolException.Reason.FENCED);
      }
      effect.run();
      caller.onStep("after " + operation, Optional.of(SimulatedPool.this));
      arrive();
    }

    private SimulatedPoolFile existing(MemberFileName file) throws PoolException {
      SimulatedPoolFile found = disk.files().get(file);
      if (found == null) {
        throw failure(PoolException.Reason.NO_SUCH_FILE);
      }
      return found;
    }

    private void promise(long bytes) throws PoolException {
      if (bytes > 0) {
        images.ledger().admitMember(storage(), bytes, images.ledgerEnv());
      }
    }

    @Override
    public UUID uuid() {
      return uuid;
    }

    @Override
    public String location(MemberFileName file) {
      return location + "/" + file;
    }

    @Override
    public PoolStatus status() throws PoolException {
      arrive();
      if (!lists) {
        throw failure(PoolException.Reason.FAILED);
      }
      PoolStatus status =
          images.ledger().status(storage(), sectorBytes, List.of(name), images.ledgerEnv());
      caller.delay();
      return status;
    }

    @Override
    public void create(MemberFileName file, MemberFileSize size) throws PoolException {
      change(
          "create",
          () -> {
            promise(size.bytes() - disk.files().getOrDefault(file, new SimulatedPoolFile()).size());
            disk.files().computeIfAbsent(file, _ -> new SimulatedPoolFile()).extend(size.bytes());
          });
    }

    @Override
    public void extend(MemberFileName file, MemberFileSize size) throws PoolException {
      change(
          "extend",
          () -> {
            promise(size.bytes() - existing(file).size());
            existing(file).extend(size.bytes());
          });
    }

    @Override
    public void rename(MemberFileName from, MemberFileName to) throws PoolException {
      change(
          "rename",
          () -> {
            if (!disk.files().containsKey(from)) {
              var _ = existing(to);
            } else if (disk.files().containsKey(to)) {
              throw failure(PoolException.Reason.EXISTS);
            } else if (existing(from).isOpen(true)) {
              throw failure(PoolException.Reason.IN_USE);
            } else {
              disk.files().put(to, disk.files().remove(from));
            }
          });
    }

    @Override
    public void remove(MemberFileName file) throws PoolException {
      remove(file, () -> {});
    }

    @Override
    public boolean removeIf(MemberFileName file, BooleanSupplier isNeedless) throws PoolException {
      arrive();
      var timer =
          new RemovalTimer(() -> world.simulation().time().toMillis(), world.simulation().random());
      long ticket = timer.ticket();
      caller.delay();
      if (!isNeedless.getAsBoolean()) {
        return false;
      }
      remove(file, issuesTickets ? () -> timer.check(ticket, file.toString()) : () -> {});
      return true;
    }

    private void remove(MemberFileName file, Effect check) throws PoolException {
      change(
          "remove",
          () -> {
            if (disk.files().containsKey(file)) {
              if (existing(file).isOpen(false)) {
                throw failure(PoolException.Reason.IN_USE);
              }
              check.run();
              SimulatedPoolFile removed = existing(file);
              disk.files().remove(file);
              world.onRemoved(file, removed);
            }
          });
    }

    @Override
    public BlockDevice open(MemberFileName file, DeviceAccess access) throws IOException {
      arrive();
      return existing(file)
          .open(
              location(file),
              SimulatedPool.this,
              caller,
              !(access instanceof DeviceAccess.ReadOnly));
    }

    @Override
    public PoolImages images() {
      return this;
    }

    @Override
    public void prepare(SnapshotId id, MemberFileName member, long sizeBytes, int sectorBytes)
        throws PoolException {
      change(
          "prepare",
          () -> {
            SpaceLedger.checkNotFull(storage());
            images.prepare(id, existing(member), sizeBytes, sectorBytes);
          });
    }

    @Override
    public void activate(SnapshotId id, Instant time) throws PoolException {
      change("activate", () -> images.activate(id, time));
    }

    @Override
    public ImageProgress progress(SnapshotId id) throws PoolException {
      caller.onStep("before progress", Optional.of(SimulatedPool.this));
      arrive();
      return images.progress(id);
    }

    @Override
    public void finish(SnapshotId id) throws PoolException {
      change("finish", () -> images.finish(id));
    }

    @Override
    public void abandon(SnapshotId id) throws PoolException {
      change("abandon", () -> images.abandon(id));
    }

    @Override
    public void remove(SnapshotId id) throws PoolException {
      remove(id, () -> {});
    }

    private void remove(SnapshotId id, Effect check) throws PoolException {
      change(
          "remove",
          () -> {
            images.abandon(id);
            if (isOpen(id)) {
              throw failure(PoolException.Reason.IN_USE);
            }
            check.run();
            builds.discard(id);
            disk.images().remove(id);
          });
    }

    @Override
    public ImageBuilds builds() {
      return this;
    }

    @Override
    public boolean prepareBuild(SnapshotId id, long sizeBytes, Base base, long growthBytes)
        throws PoolException {
      if (!comparesImages || !buildsImages) {
        arrive();
        throw failure(PoolException.Reason.INVALID);
      }
      change(
          "prepare a build",
          () -> builds.prepare(id, sizeBytes, base, growthBytes, images.ledgerEnv()));
      return true;
    }

    @Override
    public BlockDevice openPartialImage(SnapshotId id) throws PoolException {
      return openPartial(ImageFileName.partialImage(id));
    }

    @Override
    public BlockDevice openPartialManifest(SnapshotId id) throws PoolException {
      return openPartial(ImageFileName.partialManifest(id));
    }

    private BlockDevice openPartial(ImageFileName file) throws PoolException {
      arrive();
      return builds.file(file).open(label() + "/" + file, SimulatedPool.this, caller, true);
    }

    @Override
    public void finishBuild(SnapshotId id) throws PoolException {
      change("finish a build", () -> builds.finish(id));
    }

    @Override
    public void discardBuild(SnapshotId id) throws PoolException {
      change("discard a build", () -> builds.discard(id));
    }

    @Override
    public boolean removeCopyIf(SnapshotId id, BooleanSupplier isNeedless) throws PoolException {
      arrive();
      var timer =
          new RemovalTimer(() -> world.simulation().time().toMillis(), world.simulation().random());
      long ticket = timer.ticket();
      caller.onStep("before the last check of a removal", Optional.of(SimulatedPool.this));
      if (!isNeedless.getAsBoolean()) {
        return false;
      }
      remove(id, () -> timer.check(ticket, id.imageFileName()));
      return true;
    }

    private boolean isOpen(SnapshotId id) {
      return disk.images().containsKey(id) && disk.images().get(id).isOpen();
    }

    @Override
    public boolean isInUse(SnapshotId id) throws PoolException {
      arrive();
      return isOpen(id);
    }

    private SimulatedImages.Files finished(SnapshotId id) throws PoolException {
      arrive();
      return Optional.ofNullable(disk.images().get(id))
          .orElseThrow(() -> failure(PoolException.Reason.NO_SUCH_FILE));
    }

    @Override
    public BlockDevice openImage(SnapshotId id) throws PoolException {
      return finished(id)
          .image()
          .open(label() + "/" + id.imageFileName(), SimulatedPool.this, caller, false);
    }

    @Override
    public BlockDevice openManifest(SnapshotId id) throws PoolException {
      return finished(id)
          .manifest()
          .open(label() + "/" + id.manifestFileName(), SimulatedPool.this, caller, false);
    }

    @Override
    public ImageChanges changes(SnapshotId a, SnapshotId b, long offset) throws PoolException {
      arrive();
      if (!comparesImages) {
        throw failure(PoolException.Reason.INVALID);
      }
      if (!disk.images().containsKey(a) || !disk.images().containsKey(b)) {
        throw failure(PoolException.Reason.NO_SUCH_FILE);
      }
      return ImageChanges.find(storage(), a, b, offset);
    }

    @Override
    public void setDamaged(SnapshotId id, boolean damaged) throws PoolException {
      SimulatedImages.Files files = finished(id);
      if (!comparesImages) {
        throw failure(PoolException.Reason.INVALID);
      }
      change("mark", () -> files.damaged().set(damaged));
    }

    @Override
    public long cloneInto(SnapshotId id, MemberFileName member, long dataOffset, long from)
        throws PoolException {
      SimulatedPoolFile image = finished(id).image();
      change(
          "clone",
          () -> existing(member).cloneFrom(image, from, dataOffset + from, image.size() - from));
      return image.size();
    }

    @Override
    public void fence(Map<Integer, Long> departed) throws PoolException {
      arrive();
      departed.forEach((node, incarnation) -> fenced.merge(node, incarnation, Math::max));
    }
  }
}
