package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.DryRun;
import io.mirrorctl.core.array.RefusedElsewhere;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.content.ContentExtent;
import io.mirrorctl.dlm.cluster.ClusterArray;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.AnnouncedDisks;
import io.mirrorctl.node.daemon.arrays.NodeArray;
import io.mirrorctl.node.daemon.arrays.NodeArrays;
import io.mirrorctl.node.daemon.arrays.SlotNames;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.disks.OpenDisks;
import io.mirrorctl.node.daemon.iscsi.NodeIscsi;
import java.io.IOException;
import java.util.Optional;

/**
 * Changes the disks of arrays, their number and size, their bitmap, logical blocks and checksums. A
 * refused change leaves the array as it was.
 *
 * <p>Threading: any thread.
 */
final class DiskCommands {
  private final SlotNames slots;
  private final NodeArrays arrays;
  private final NodeIscsi iscsi;
  private final ChangesAtStop atStop;
  private final ChecksumChanges checksums;
  private final AnnouncedDisks announcements;
  private final Env env;

  DiskCommands(
      SlotNames slots, NodeArrays arrays, NodeIscsi iscsi, AnnouncedDisks announcements, Env env) {
    this.slots = slots;
    this.arrays = arrays;
    this.iscsi = iscsi;
    this.atStop = new ChangesAtStop(slots, arrays, iscsi);
    this.checksums = new ChecksumChanges();
    this.announcements = announcements;
    this.env = env;
  }

  NodeArray add(NodeRequest.Add request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    NodeArray array = changeable(request.array());
    if (array.has(request.disk())) {
      DryRun.Entry _ = checkInPlace(array, request);
      NodeArray _ = change(array, () -> array.members().remove(request.disk()));
    }
    return give(
        array,
        request.disk(),
        request.force(),
        disk -> array.members().add(disk, request.force()),
        (shared, disk) -> shared.add(disk, request.force(), patience(array, disk, listener)));
  }

  /**
   * Also succeeds if the disk is already back, because the automatic re-add may have been first.
   */
  NodeArray reAdd(NodeRequest.ReAdd request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    NodeArray array = changeable(request.array());
    try {
      return reAdd(array, request, listener);
    } catch (IOException e) {
      if (array.mirror().reAdd().hasReturned(request.disk())) {
        return array;
      }
      throw e;
    }
  }

  private NodeArray reAdd(
      NodeArray array, NodeRequest.ReAdd request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    if (array.has(request.disk())) {
      return change(array, () -> array.members().reAdd(request.disk()));
    }
    return give(
        array,
        request.disk(),
        false,
        disk -> array.members().reAdd(disk),
        (shared, disk) -> shared.reAdd(disk, patience(array, disk, listener)));
  }

  NodeArray replace(NodeRequest.Replace request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    NodeArray array = changeable(request.array());
    if (array.has(request.with())) {
      return change(array, () -> array.members().replaceWithSpare(request.disk(), request.with()));
    }
    return give(
        array,
        request.with(),
        request.force(),
        disk -> array.members().replace(request.disk(), disk, request.force()),
        (shared, disk) ->
            shared.replace(request.disk(), disk, request.force(), patience(array, disk, listener)));
  }

  /** Beside other changes: one of them may wait for this very disk. */
  NodeArray fail(NodeRequest.Fail request) throws IOException, InterruptedException {
    NodeArray array = changeable(request.array());
    apply(array, () -> array.members().fail(request.disk()));
    return array;
  }

  NodeArray remove(NodeRequest.Remove request) throws IOException, InterruptedException {
    NodeArray array = changeable(request.array());
    return change(array, () -> array.members().remove(request.disk()));
  }

  NodeArray grow(NodeRequest.Grow request) throws IOException, InterruptedException {
    NodeArray array = changeable(request.array());
    return change(
        array,
        () -> {
          String _ = wouldGrow(array, request); // else half of it could be refused
          if (request.members().isPresent()) {
            array.members().growMembers(request.members().getAsInt());
          }
          if (request.sizeBytes().isPresent()) {
            array
                .members()
                .growSize(sectors(array, request), request.force(), request.assumeClean());
          }
        });
  }

  private String wouldGrow(NodeArray array, NodeRequest.Grow request) throws IOException {
    boolean recomputesChecksums = checksums.areRecomputed(array, request);
    if (request.sizeBytes().isPresent()) {
      checkContentsFit(array, sectors(array, request));
    }
    return new DryRuns(arrays).grow(array, request)
        + (recomputesChecksums ? ", and its checksums would be made anew" : "");
  }

  /** Refuses to truncate a recognized file system or partition, even with {@code --force}. */
  private void checkContentsFit(NodeArray array, long sectors) throws IOException {
    if (sectors >= array.status().sizeSectors()) {
      return;
    }
    int sectorBytes =
        iscsi
            .use(array.uuid())
            .map(use -> use.lun().blockSize())
            .orElse(array.mirror().sectorBytes());
    Optional<ContentExtent> contents = ContentExtent.of(array.mirror().device(), sectorBytes);
    if (contents.isPresent() && contents.get().sectors() > sectors) {
      throw ArrayException.refused(
          "the %s on the array ends at %d KiB, so shrinking the array to %d KiB would destroy it; shrink it first, or, if you no longer need its data, erase it with wipefs -a on the attached array"
              .formatted(
                  contents.get().kind(), Math.ceilDiv(contents.get().sectors(), 2), sectors / 2));
    }
  }

  /** The size that was asked for. */
  static long sectors(NodeArray array, NodeRequest.Grow request) throws IOException {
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

  NodeArray changeBitmap(NodeRequest.ChangeBitmap request)
      throws IOException, InterruptedException {
    return about(request.array(), array -> atStop.change(array, request));
  }

  NodeArray changeLogicalBlocks(NodeRequest.ChangeLogicalBlocks request)
      throws IOException, InterruptedException {
    return about(request.array(), array -> atStop.change(array, request));
  }

  NodeArray changeSectorSize(NodeRequest.ChangeSectorSize request)
      throws IOException, InterruptedException {
    return about(request.array(), array -> atStop.change(array, request));
  }

  NodeArray changeChecksums(NodeRequest.ChangeChecksums request)
      throws IOException, InterruptedException {
    NodeArray array = changeable(request.array());
    return change(array, () -> checksums.change(array, request));
  }

  /** Specifies where a disk is that another node adds. */
  NodeArray confirm(NodeRequest.Confirm request) throws IOException {
    NodeArray array = changeable(request.array());
    if (request.disk().isPresent()) {
      announcements.confirm(array.name(), request.disk().get());
    } else {
      announcements.missing(array.name());
    }
    return array;
  }

  /** What a change would do. */
  String dryRun(NodeRequest<?> change) throws IOException, InterruptedException {
    var run = new DryRuns(arrays);
    return switch (change) {
      case NodeRequest.Add r ->
          about(
              r.array(),
              array ->
                  array.has(r.disk())
                      ? DryRuns.entry(array, r.disk(), checkInPlace(array, r))
                      : run.add(array, r));
      case NodeRequest.ReAdd r -> about(r.array(), array -> run.reAdd(array, r));
      case NodeRequest.Remove r -> about(r.array(), array -> run.remove(array, r));
      case NodeRequest.Replace r -> about(r.array(), array -> run.replace(array, r));
      case NodeRequest.Grow r -> about(r.array(), array -> wouldGrow(array, r));
      case NodeRequest.ChangeBitmap r -> about(r.array(), array -> atStop.wouldChange(array, r));
      case NodeRequest.ChangeLogicalBlocks r ->
          about(r.array(), array -> atStop.wouldChange(array, r));
      case NodeRequest.ChangeSectorSize r ->
          about(r.array(), array -> atStop.wouldChange(array, r));
      case NodeRequest.ChangeChecksums r ->
          about(r.array(), array -> checksums.wouldChange(array, r));
      default -> throw new IllegalArgumentException("no dry run of " + change);
    };
  }

  private interface Work<T> {
    T on(NodeArray array) throws IOException, InterruptedException;
  }

  /** Works on a changeable array; refusals begin with its name. */
  private <T> T about(String name, Work<T> work) throws IOException, InterruptedException {
    NodeArray array = changeable(name);
    try {
      return work.on(array);
    } catch (ArrayException e) {
      throw e.about(name);
    }
  }

  private NodeArray changeable(String name) throws ArrayException {
    NodeArray array = arrays.find(name);
    if (array.mirror().isReadOnly()) {
      throw ArrayException.failed(
          name + " was assembled read-only; stop it and assemble it without --readonly");
    }
    return array;
  }

  /** Checks a disk at the address of a faulty member, before that member is removed for it. */
  private DryRun.Entry checkInPlace(NodeArray array, NodeRequest.Add request) throws IOException {
    if (array.usedDisks().contains(request.disk())) {
      throw ArrayException.failed(
          "%s is in %s already; to replace it with a new disk at the same address, fail it first"
              .formatted(request.disk(), array.name()));
    }
    try (BlockDevice disk = announcements.inspect(request.disk())) {
      return array.members().dryRun().addInPlace(disk, request.force());
    } catch (ArrayException e) {
      throw e.about(array.name());
    }
  }

  /** Makes a change when those before it are done. */
  private NodeArray change(NodeArray array, NodeArray.Change change)
      throws IOException, InterruptedException {
    array.change(() -> apply(array, change));
    return array;
  }

  private void apply(NodeArray array, NodeArray.Change change)
      throws IOException, InterruptedException {
    try {
      change.apply();
    } catch (RefusedElsewhere e) {
      throw ArrayException.failed(
          "%s: node %s refused: %s; the array is as it was"
              .formatted(array.name(), slots.nameOf(array, e.slot()), e.reason()),
          e);
    } catch (ArrayException e) {
      throw e.about(array.name());
    }
  }

  /** Takes a disk over, or throws. */
  private interface Taker {
    void take(BlockDevice disk) throws IOException;
  }

  /** The same for an array that other nodes have too. */
  private interface SharedTaker {
    void take(ClusterArray array, BlockDevice disk) throws IOException;
  }

  /**
   * Opens a disk and gives it to the array. With other nodes that may take long, and other commands
   * go on meanwhile: the array itself refuses what does not fit together.
   */
  private NodeArray give(
      NodeArray array, String disk, boolean force, Taker alone, SharedTaker together)
      throws IOException, InterruptedException {
    Optional<ClusterArray> shared = array.shared();
    if (shared.isEmpty()) {
      return change(array, () -> give(array, disk, force, alone));
    }
    try {
      give(array, disk, force, device -> together.take(shared.get(), device));
    } catch (RefusedElsewhere e) {
      throw ArrayException.failed(
          "%s: node %s refused %s: %s; the array is as it was"
              .formatted(array.name(), slots.nameOf(array, e.slot()), disk, e.reason()),
          e);
    } catch (ArrayException e) {
      throw e.about(array.name());
    }
    return array;
  }

  /** The disk is closed if the array does not take it. */
  private void give(NodeArray array, String disk, boolean force, Taker taker) throws IOException {
    BlockDevice device = arrays.openFor(array, disk, force);
    try {
      taker.take(device);
    } catch (IOException | RuntimeException | Error e) {
      OpenDisks.closeAfter(device, e);
      throw e;
    }
  }

  /** As long as the client is there, but not for ever. */
  private SearchTime patience(NodeArray array, BlockDevice disk, ControlServer.Listener listener) {
    SearchTime limited = SearchTime.limited(env);
    return unseen -> {
      listener.heartbeat();
      try {
        limited.await(unseen);
      } catch (RefusedElsewhere e) {
        String node = slots.nameOf(array, e.slot());
        throw ArrayException.failed(
            "node %s does not find %s, and after %d s the array is as it was; on that node, make the disk visible, put its path among those it looks at, or say where it is by mirrorctl confirm %s PATH while it is being added"
                .formatted(node, disk.name(), SearchTime.LIMIT.toSeconds(), array.name()),
            e);
      }
    };
  }
}
