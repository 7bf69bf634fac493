package io.mirrorctl.node.daemon.commands;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.node.answer.ReportedState.OfSlot;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.targets.TargetRegistry;
import java.io.IOException;
import java.util.Locale;
import java.util.Optional;

/**
 * Changes the settings that require an array to be stopped: the bitmap type and the logical block
 * size. The bitmap type determines which nodes are allowed to use the array. Clients rely on the
 * logical block size. No other node uses the array during the change, and the array is reassembled
 * afterwards.
 *
 * <p>Threading: safe to call from any thread.
 */
record OfflineArrayReconfigurer(
    SlotOwnerLookup slots, RunningArrayRegistry arrays, IscsiFrontEnd iscsi) {

  /** Changes the bitmap, and returns the running array after the change. */
  RunningArray change(RunningArray array, NodeRequest.ChangeBitmap request)
      throws IOException, InterruptedException {
    NextBitmap next = validate(array, request);
    if (hasBitmap(array, next)) {
      return array;
    }
    RunningArray current = array;
    if (bitmapKind(array) != BitmapKind.NONE) {
      current = changeBitmap(array, NextBitmap.NONE);
      checkNotInUseElsewhere(current, "bitmap");
      if (bitmapKind(current) != BitmapKind.NONE) {
        throw ArrayException.refused(
            "another node has started using the array in the meantime; its bitmap is"
                + " unchanged");
      }
    }
    return next.kind() == BitmapKind.NONE ? current : changeBitmap(array, next);
  }

  /** Changes the logical block size, and returns the running array after the change. */
  RunningArray change(RunningArray array, NodeRequest.ChangeLogicalBlocks request)
      throws IOException, InterruptedException {
    int bytes = validate(array, request);
    return bytes == array.status().logicalBlockBytes()
        ? array
        : arrays.restartWithChange(
            array.name(),
            "the size of its logical blocks was being changed",
            mirror -> mirror.changeLogicalBlockSizeAtStop(bytes));
  }

  /**
   * Records the sector size, and returns the restarted array. The size is recorded even if it has
   * not changed, which lets an operator confirm the current size.
   */
  RunningArray change(RunningArray array, NodeRequest.ChangeSectorSize request)
      throws IOException, InterruptedException {
    int bytes = validate(array, request);
    return arrays.restartWithChange(
        array.name(),
        "its sector size was being changed",
        mirror -> mirror.changeSectorSizeAtStop(bytes));
  }

  /**
   * Describes what {@link #change} would do, and throws an exception if the change would be
   * refused.
   */
  String dryRun(RunningArray array, NodeRequest.ChangeSectorSize request) throws IOException {
    return "%s would have %d-byte sectors (currently %d), and its clients would be disconnected"
        .formatted(array.name(), validate(array, request), array.mirror().sectorBytes());
  }

  /**
   * Describes what {@link #change} would do, and throws an exception if the change would be
   * refused.
   */
  String dryRun(RunningArray array, NodeRequest.ChangeLogicalBlocks request) throws IOException {
    int bytes = validate(array, request);
    int current = array.status().logicalBlockBytes();
    return bytes == current
        ? "%s would stay as it is".formatted(array.name())
        : "%s would have logical blocks of %d bytes instead of %d, and its clients would be disconnected"
            .formatted(array.name(), bytes, current);
  }

  private int validate(RunningArray array, NodeRequest.ChangeLogicalBlocks request)
      throws IOException {
    checkBlocksCanChange(array);
    array.mirror().checkLogicalBlockSize(request.bytes());
    if (request.bytes() != array.status().logicalBlockBytes()) {
      checkNoLun(array);
      checkNotAttached(array);
    }
    return request.bytes();
  }

  private int validate(RunningArray array, NodeRequest.ChangeSectorSize request)
      throws IOException {
    checkBlocksCanChange(array);
    array.mirror().checkSectorSize(request.bytes());
    if (request.bytes() == array.mirror().sectorBytes()) {
      checkNoInitiators(array);
    } else {
      checkNoLun(array);
      checkNotAttached(array);
    }
    return request.bytes();
  }

  private void checkBlocksCanChange(RunningArray array) throws IOException {
    checkNotInUseElsewhere(array, "logical blocks");
    if (bitmapKind(array) == BitmapKind.CLUSTERED && array.shared().isEmpty()) {
      throw ArrayException.failed( // The array would not be reassembled automatically.
          ("node %s assembled this clustered array with --force; only a node of a"
                  + " cluster can change its logical block size: start the node with --cluster"
                  + " and --zookeeper")
              .formatted(slots.self()));
    }
  }

  /**
   * Describes what {@link #change} would do, and throws an exception if the change would be
   * refused.
   */
  String dryRun(RunningArray array, NodeRequest.ChangeBitmap request) throws IOException {
    NextBitmap next = validate(array, request);
    return hasBitmap(array, next)
        ? "%s would stay as it is".formatted(array.name())
        : "%s would have the bitmap %s instead of %s, and its clients would be disconnected"
            .formatted(array.name(), displayName(next.kind()), displayName(bitmapKind(array)));
  }

  private NextBitmap validate(RunningArray array, NodeRequest.ChangeBitmap request)
      throws IOException {
    checkNotInUseElsewhere(array, "bitmap");
    NextBitmap next = requestedBitmap(array, request);
    if (!hasBitmap(array, next)) {
      checkNoInitiators(array);
      if (next.kind() == BitmapKind.CLUSTERED) {
        arrays.checkShareable(array, request.force());
      }
      array.mirror().checkBitmap(next);
      if (next.kind() == BitmapKind.CLUSTERED || bitmapKind(array) == BitmapKind.CLUSTERED) {
        // Clustered and other arrays store the last attached host in different places, so the
        // record would not survive the change.
        checkNotAttached(array);
      }
    }
    return next;
  }

  private RunningArray changeBitmap(RunningArray array, NextBitmap next)
      throws IOException, InterruptedException {
    return arrays.restartWithChange(
        array.name(), "its bitmap was being changed", mirror -> mirror.changeBitmapAtStop(next));
  }

  private static BitmapKind bitmapKind(RunningArray array) {
    return array.status().bitmapKind();
  }

  private static String displayName(BitmapKind kind) {
    return kind.name().toLowerCase(Locale.ROOT);
  }

  private static boolean hasBitmap(RunningArray array, NextBitmap next) {
    ArrayStatus current = array.status();
    return current.bitmapKind() == next.kind()
        && current.slots() == next.slots()
        && current.bitmapChunkBytes() == next.chunkBytes();
  }

  private void checkNotInUseElsewhere(RunningArray array, String setting) throws IOException {
    Optional<RunningArray> otherInstance =
        arrays.find(array.uuid()).filter(one -> !one.equals(array)).findFirst();
    if (otherInstance.isPresent()) {
      throw ArrayException.refused(
          "the %s of the array cannot be changed while the array is also assembled under the name %s; stop it under that name first"
              .formatted(setting, otherInstance.get().name()));
    }
    String others =
        slots.peerSlots(array).stream()
            .map(slot ->
                slot.node()
                    + (OfSlot.ACTIVE.matches(slot.state()) ? "" : " (" + slot.state() + ")"))
            .collect(joining(", "));
    if (!others.isEmpty()) {
      throw ArrayException.refused(
          "the %s of the array cannot be changed while other nodes are using the array, and it is in use on %s; stop it there first"
              .formatted(setting, others));
    }
    if (array.request().coherent()) {
      throw ArrayException.failed(
          "the array was assembled with --coherent; stop it and assemble it without"
              + " that option to change its "
              + setting);
    }
  }

  /**
   * Refuses the change if initiators are connected, because an initiator treats an offline disk as
   * broken.
   */
  private void checkNoInitiators(RunningArray array) throws IOException {
    Optional<TargetRegistry.LunUsage> lun = iscsi.lunUsage(array.uuid());
    if (lun.isPresent() && !lun.get().initiators().isEmpty()) {
      throw ArrayException.refused(
          "the array must be stopped for this change, but it is %s, and %s may be using it; log out of the target on that host first"
              .formatted(lun.get(), String.join(", ", lun.get().initiators())));
    }
  }

  /**
   * Refuses the change if the array is mapped as a LUN, because a LUN's block size is fixed at
   * mapping time.
   */
  private void checkNoLun(RunningArray array) throws IOException {
    Optional<TargetRegistry.LunUsage> lun = iscsi.lunUsage(array.uuid());
    if (lun.isPresent()) {
      throw ArrayException.refused(
          "the array is %s, whose block size cannot change; run mirrorctl target unmap %s %d first, and map it again afterwards"
              .formatted(lun.get(), lun.get().target(), lun.get().lun().number()));
    }
  }

  private void checkNotAttached(RunningArray array) throws IOException {
    Optional<String> host = arrays.attachedBy(array.name());
    if (host.isPresent()) {
      throw ArrayException.refused(
          ("host %s has attached the array and would be unable to use it after the"
                  + " change; first run mirrorctl detach %s on that host. If that host is"
                  + " permanently lost, attach the array on another host and then detach it")
              .formatted(host.get(), array.name()));
    }
  }

  private NextBitmap requestedBitmap(RunningArray array, NodeRequest.ChangeBitmap request)
      throws ArrayException {
    ArrayStatus current = array.status();
    long chunk = request.chunkBytes().orElse(current.bitmapChunkBytes());
    return switch (request.kind()) {
      case NONE -> NextBitmap.NONE;
      case INTERNAL -> new NextBitmap(BitmapKind.INTERNAL, 1, "", chunk);
      case CLUSTERED -> {
        String cluster =
            slots
                .membership()
                .orElseThrow(() ->
                    ArrayException.failed(
                        "node %s belongs to no cluster; start it with --cluster and --zookeeper to share the array"
                            .formatted(slots.self())))
                .cluster();
        int defaultSlots =
            current.bitmapKind() == BitmapKind.CLUSTERED
                ? current.slots()
                : MemberLayout.DEFAULT_NODES;
        yield new NextBitmap(
            BitmapKind.CLUSTERED, request.slots().orElse(defaultSlots), cluster, chunk);
      }
    };
  }
}
