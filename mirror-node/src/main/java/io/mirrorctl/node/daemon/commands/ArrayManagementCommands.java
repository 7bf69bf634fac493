package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.DryRun;
import io.mirrorctl.core.array.Growth;
import io.mirrorctl.core.array.RefusedByPeerException;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.content.DiskContentSize;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The commands that change an array's disks, number of disks, size, bitmap, logical block size and
 * checksums. If the request is refused, the array is not modified.
 *
 * <p>Threading: safe to call from any thread.
 */
final class ArrayManagementCommands {
  private final SlotOwnerLookup slots;
  private final RunningArrayRegistry arrays;
  private final IscsiFrontEnd iscsi;
  private final OfflineArrayReconfigurer reconfigurer;
  private final ChecksumSettingCommands checksums;
  private final PeerAddedDiskLocator peerDiskLocator;
  private final ReplacementFinisher finisher;
  private final Env env;

  ArrayManagementCommands(
      SlotOwnerLookup slots,
      RunningArrayRegistry arrays,
      IscsiFrontEnd iscsi,
      PeerAddedDiskLocator peerDiskLocator,
      Env env) {
    this.slots = slots;
    this.arrays = arrays;
    this.iscsi = iscsi;
    this.reconfigurer = new OfflineArrayReconfigurer(slots, arrays, iscsi);
    this.checksums = new ChecksumSettingCommands();
    this.peerDiskLocator = peerDiskLocator;
    this.finisher = new ReplacementFinisher(peerDiskLocator, env);
    this.env = env;
  }

  RunningArray add(NodeRequest.Add request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    checkKeepsOnlyCopy(array, request);
    if (array.hasDisk(request.disk())) {
      DryRun.Entry _ = checkSameAddressDisk(array, request);
      RunningArray _ = change(array, () -> array.members().remove(request.disk()));
    }
    return addDisk(
        array,
        request.disk(),
        request.force(),
        disk -> array.members().add(disk, request.force()),
        (shared, disk) -> shared.add(disk, request.force(), searchTimeout(array, disk, listener)));
  }

  /**
   * Re-adds a disk. The command also succeeds if the automatic re-add has already returned the disk
   * to the array.
   */
  RunningArray reAdd(NodeRequest.ReAdd request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    try {
      return reAdd(array, request, listener);
    } catch (IOException e) {
      if (array.mirror().reAdd().hasReturned(request.disk())) {
        return array;
      }
      throw e;
    }
  }

  private RunningArray reAdd(
      RunningArray array, NodeRequest.ReAdd request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    checkKeepsOnlyCopy(array, request);
    if (array.hasDisk(request.disk())) {
      return change(array, () -> array.members().reAdd(request.disk()));
    }
    return addDisk(
        array,
        request.disk(),
        false,
        disk -> array.members().reAdd(disk),
        (shared, disk) -> shared.reAdd(disk, searchTimeout(array, disk, listener)));
  }

  /** Refuses to re-add a disk that may hold the only readable copy of some data, unless forced. */
  private static void checkKeepsOnlyCopy(RunningArray array, NodeRequest.ReAdd request)
      throws IOException {
    if (!request.force()
        && !array.nonFaultyDisks().contains(request.disk())
        && array.mirror().reAdd().mayDiscardOnlyCopy()) {
      throw onlyCopyRefusal(array, request.disk());
    }
  }

  /** Applies the check for a re-add to {@code add}, which re-adds a former member. */
  private void checkKeepsOnlyCopy(RunningArray array, NodeRequest.Add request) throws IOException {
    if (request.force() || !array.mirror().reAdd().mayDiscardOnlyCopy()) {
      return;
    }
    if (entryOf(array, request) != DryRun.Entry.NEW) {
      throw onlyCopyRefusal(array, request.disk());
    }
  }

  private DryRun.Entry entryOf(RunningArray array, NodeRequest.Add request) throws IOException {
    if (array.hasDisk(request.disk())) {
      return checkSameAddressDisk(array, request);
    }
    try (BlockDevice disk = arrays.openFor(array, request.disk(), request.force())) {
      return array.members().dryRun().add(disk, request.force());
    } catch (ArrayException e) {
      throw e.about(array.name());
    }
  }

  private static ArrayException onlyCopyRefusal(RunningArray array, String disk) {
    DiskRemedy remedy = DiskRemedy.KEEP_AND_ADD_NEW;
    return ArrayException.refused(
        ("%s: an in-sync disk had read errors or has bad blocks, so %s may hold the only readable"
                + " copy of some data; %s: %s. Otherwise, re-add --force returns the disk to the"
                + " array, and that copy is lost")
            .formatted(
                array.name(),
                disk,
                remedy.advice(),
                remedy.command(array.name(), disk).orElseThrow()));
  }

  RunningArray replace(NodeRequest.Replace request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    if (finisher.isResumed(array, request)) {
      return array;
    }
    if (array.hasDisk(request.with())) {
      return change(array, () -> array.members().replaceWithSpare(request.disk(), request.with()));
    }
    return addDisk(
        array,
        request.with(),
        request.force(),
        disk -> array.members().replace(request.disk(), disk, request.force()),
        (shared, disk) ->
            shared.replace(
                request.disk(), disk, request.force(), searchTimeout(array, disk, listener)));
  }

  RunningArray finishReplace(NodeRequest.FinishReplace request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    apply(array, () -> finisher.finish(array, request, listener));
    return array;
  }

  /**
   * Fails a disk. This command runs concurrently with other changes, because another change may be
   * blocked on the same disk.
   */
  RunningArray fail(NodeRequest.Fail request) throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    apply(array, () -> array.members().fail(request.disk()));
    return array;
  }

  RunningArray remove(NodeRequest.Remove request) throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    return change(array, () -> array.members().remove(request.disk()));
  }

  RunningArray grow(NodeRequest.Grow request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    var growth = new AtomicReference<Growth>();
    RunningArray _ =
        change(
            array,
            () -> {
              // Validate first; otherwise half of the request could be refused after the other half
              // was applied.
              String _ = dryRunGrow(array, request);
              if (request.members().isPresent()) {
                array.members().growMembers(request.members().getAsInt());
              }
              if (request.sizeBytes().isEmpty()) {
                return;
              }
              long sectors = requestedSectors(array, request);
              if (zeroesAddedSpace(array, request)) {
                growth.set(array.members().beginGrowth(sectors));
              } else {
                array.members().growSize(sectors, request.force(), request.assumeClean());
              }
            });
    if (growth.get() != null) {
      finish(array, growth.get(), new GrowthProgressReporter(listener, env));
    }
    return array;
  }

  /** Each step is a change of its own, so that the array can be stopped or repaired meanwhile. */
  private void finish(RunningArray array, Growth growth, GrowthProgressReporter reporter)
      throws IOException, InterruptedException {
    while (!growth.isDone()) {
      RunningArray _ = change(array, growth::step);
      reporter.report(growth);
    }
  }

  private static boolean zeroesAddedSpace(RunningArray array, NodeRequest.Grow request)
      throws IOException {
    return !request.assumeClean()
        && request.sizeBytes().isPresent()
        && requestedSectors(array, request) > array.status().sizeSectors();
  }

  private String dryRunGrow(RunningArray array, NodeRequest.Grow request) throws IOException {
    boolean recomputesChecksums = checksums.areRecomputed(array, request);
    if (request.sizeBytes().isPresent()) {
      checkContentsFit(array, requestedSectors(array, request));
    }
    return new DryRunDescriber(arrays).grow(array, request)
        + (zeroesAddedSpace(array, request) ? ", and the added space would be zeroed" : "")
        + (recomputesChecksums ? ", and its checksums would be computed again" : "");
  }

  /**
   * Refuses to shrink the array if that would truncate a recognized file system or partition.
   * {@code --force} does not override this check.
   */
  private void checkContentsFit(RunningArray array, long sectors) throws IOException {
    if (sectors >= array.status().sizeSectors()) {
      return;
    }
    int sectorBytes =
        iscsi
            .lunUsage(array.uuid())
            .map(use -> use.lun().blockSize())
            .orElse(array.mirror().sectorBytes());
    Optional<DiskContentSize> contents = DiskContentSize.of(array.mirror().device(), sectorBytes);
    if (contents.isPresent() && contents.get().sectors() > sectors) {
      throw ArrayException.refused(
          "the %s on the array ends at %d KiB, so shrinking the array to %d KiB would destroy data; shrink the array's contents first. If you no longer need them, erase them with wipefs -a on the attached array"
              .formatted(
                  contents.get().kind(), Math.ceilDiv(contents.get().sectors(), 2), sectors / 2));
    }
  }

  /** Returns the requested size in sectors. */
  static long requestedSectors(RunningArray array, NodeRequest.Grow request) throws IOException {
    long bytes = request.sizeBytes().orElseThrow();
    int step = array.mirror().device().blockSizes().preferred();
    long sectors =
        bytes == NodeRequest.Grow.LARGEST
            ? array.members().largestSize()
            : bytes / step * step / SectorRange.SECTOR_BYTES;
    if (sectors == 0) {
      throw new CommandException(
          ExitCode.USAGE, "an array cannot be smaller than %d bytes".formatted(step));
    }
    return sectors;
  }

  RunningArray changeBitmap(NodeRequest.ChangeBitmap request)
      throws IOException, InterruptedException {
    return withArray(request.array(), array -> reconfigurer.change(array, request));
  }

  RunningArray changeLogicalBlocks(NodeRequest.ChangeLogicalBlocks request)
      throws IOException, InterruptedException {
    return withArray(request.array(), array -> reconfigurer.change(array, request));
  }

  RunningArray changeSectorSize(NodeRequest.ChangeSectorSize request)
      throws IOException, InterruptedException {
    return withArray(request.array(), array -> reconfigurer.change(array, request));
  }

  RunningArray changeChecksums(NodeRequest.ChangeChecksums request)
      throws IOException, InterruptedException {
    RunningArray array = findWritable(request.array());
    return change(array, () -> checksums.change(array, request));
  }

  /**
   * Records this node's path to a disk that another node is adding, or records that this node has
   * no access to the disk.
   */
  RunningArray confirm(NodeRequest.Confirm request) throws IOException {
    RunningArray array = findWritable(request.array());
    if (request.disk().isPresent()) {
      peerDiskLocator.confirm(array.name(), request.disk().get());
    } else {
      peerDiskLocator.markMissing(array.name());
    }
    return array;
  }

  /** Describes what a change would do. */
  String dryRun(NodeRequest<?> change) throws IOException, InterruptedException {
    var describer = new DryRunDescriber(arrays);
    return switch (change) {
      case NodeRequest.Add r ->
          withArray(
              r.array(),
              array -> {
                checkKeepsOnlyCopy(array, r);
                return DryRunDescriber.describeAddition(array, r.disk(), entryOf(array, r));
              });
      case NodeRequest.ReAdd r ->
          withArray(
              r.array(),
              array -> {
                checkKeepsOnlyCopy(array, r);
                return describer.reAdd(array, r);
              });
      case NodeRequest.Remove r -> withArray(r.array(), array -> describer.remove(array, r));
      case NodeRequest.Replace r ->
          withArray(
              r.array(),
              array ->
                  finisher.isResumed(array, r)
                      ? r.with() + " has already been added"
                      : describer.replace(array, r));
      case NodeRequest.FinishReplace r -> withArray(r.array(), array -> finisher.dryRun(array, r));
      case NodeRequest.Grow r -> withArray(r.array(), array -> dryRunGrow(array, r));
      case NodeRequest.ChangeBitmap r ->
          withArray(r.array(), array -> reconfigurer.dryRun(array, r));
      case NodeRequest.ChangeLogicalBlocks r ->
          withArray(r.array(), array -> reconfigurer.dryRun(array, r));
      case NodeRequest.ChangeSectorSize r ->
          withArray(r.array(), array -> reconfigurer.dryRun(array, r));
      case NodeRequest.ChangeChecksums r ->
          withArray(r.array(), array -> checksums.dryRun(array, r));
      default -> throw new IllegalArgumentException("a dry run is not supported for " + change);
    };
  }

  private interface ArrayAction<T> {
    T apply(RunningArray array) throws IOException, InterruptedException;
  }

  /**
   * Runs an action on a writable array. If the action is refused, the error message is prefixed
   * with the array's name.
   */
  private <T> T withArray(String name, ArrayAction<T> action)
      throws IOException, InterruptedException {
    RunningArray array = findWritable(name);
    try {
      return action.apply(array);
    } catch (ArrayException e) {
      throw e.about(name);
    }
  }

  private RunningArray findWritable(String name) throws ArrayException {
    RunningArray array = arrays.find(name);
    if (array.mirror().isReadOnly()) {
      throw ArrayException.failed(
          name + " was assembled read-only; stop it and assemble it without --readonly");
    }
    return array;
  }

  /**
   * Checks a new disk that has the same address as a faulty member. The check runs before the
   * faulty member is removed to make room for the new disk.
   */
  private DryRun.Entry checkSameAddressDisk(RunningArray array, NodeRequest.Add request)
      throws IOException {
    if (array.nonFaultyDisks().contains(request.disk())) {
      throw ArrayException.failed(
          "%s is in %s already; to replace it with a new disk at the same address, first fail the old disk"
              .formatted(request.disk(), array.name()));
    }
    try (BlockDevice disk = peerDiskLocator.openReadOnly(request.disk())) {
      return array.members().dryRun().addInPlace(disk, request.force());
    } catch (ArrayException e) {
      throw e.about(array.name());
    }
  }

  /** Applies a change once all earlier changes have completed. */
  private RunningArray change(RunningArray array, RunningArray.Change change)
      throws IOException, InterruptedException {
    array.applyChange(() -> apply(array, change));
    return array;
  }

  private void apply(RunningArray array, RunningArray.Change change)
      throws IOException, InterruptedException {
    try {
      change.apply();
    } catch (RefusedByPeerException e) {
      throw ArrayException.failed(
          "%s: node %s refused: %s; the array is unchanged"
              .formatted(array.name(), slots.nameOf(array, e.slot()), e.reason()),
          e);
    } catch (ArrayException e) {
      throw e.about(array.name());
    }
  }

  /**
   * A callback that takes ownership of a disk. If the callback throws an exception, the caller
   * still owns the disk.
   */
  private interface DiskConsumer {
    void accept(BlockDevice disk) throws IOException;
  }

  /**
   * A callback that hands a disk to a clustered array. The callback takes ownership of the disk,
   * except when it throws an exception.
   */
  private interface SharedDiskConsumer {
    void accept(ClusterArray array, BlockDevice disk) throws IOException;
  }

  /**
   * Opens a disk and hands it to the array. Adding a disk to a clustered array can take a long
   * time, so other commands are allowed to run concurrently. If another command makes a conflicting
   * change in the meantime, the array itself refuses that change.
   */
  private RunningArray addDisk(
      RunningArray array,
      String disk,
      boolean force,
      DiskConsumer standaloneAction,
      SharedDiskConsumer clusteredAction)
      throws IOException, InterruptedException {
    Optional<ClusterArray> shared = array.shared();
    if (shared.isEmpty()) {
      return change(array, () -> addDisk(array, disk, force, standaloneAction));
    }
    try {
      addDisk(array, disk, force, device -> clusteredAction.accept(shared.get(), device));
    } catch (RefusedByPeerException e) {
      throw ArrayException.failed(
          "%s: node %s refused %s: %s; the array is unchanged"
              .formatted(array.name(), slots.nameOf(array, e.slot()), disk, e.reason()),
          e);
    } catch (ArrayException e) {
      throw e.about(array.name());
    }
    return array;
  }

  /**
   * Opens a disk and passes it to {@code consumer}. The disk is closed if the array does not accept
   * it.
   */
  private void addDisk(RunningArray array, String disk, boolean force, DiskConsumer consumer)
      throws IOException {
    BlockDevice device = arrays.openFor(array, disk, force);
    try {
      consumer.accept(device);
      if (!NbdUri.hasNbdScheme(disk)) {
        PrivateFiles.restrictMember(Path.of(disk));
      }
    } catch (IOException | RuntimeException | Error e) {
      OpenDiskSet.closeAfterFailure(device, e);
      throw e;
    }
  }

  /**
   * Returns the policy that limits how long other nodes are allowed to search for a disk that is
   * being added. The search continues until the client disconnects or a time limit expires.
   */
  private SearchTime searchTimeout(
      RunningArray array, BlockDevice disk, ControlServer.Listener listener) {
    SearchTime limited = SearchTime.limited(env);
    return unseen -> {
      listener.heartbeat();
      try {
        limited.await(unseen);
      } catch (RefusedByPeerException e) {
        String node = slots.nameOf(array, e.slot());
        throw ArrayException.failed(
            ("node %s did not find %s within %d s, so the array is unchanged; on that"
                    + " node, make the disk visible, add its path to the disks that the node"
                    + " scans, or specify its location with mirrorctl confirm %s PATH while it is"
                    + " being added")
                .formatted(node, disk.name(), SearchTime.LIMIT.toSeconds(), array.name()),
            e);
      }
    };
  }
}
