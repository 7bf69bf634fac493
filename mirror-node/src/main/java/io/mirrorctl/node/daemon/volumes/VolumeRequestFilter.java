package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.volume.Volumes;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * Applies the rules of volumes to the requests that exist for all arrays. An array never mixes
 * files in pools with other disks, a file gets a new name before it returns to use, and a volume
 * keeps the layout with which it was created.
 *
 * <p>Threading: any thread.
 */
public final class VolumeRequestFilter {
  private final Volumes volumes;
  private final VolumeDeclarations declarations;
  private final VolumeStarter starter;
  private final VolumeUsers users;
  private final RunningArrayRegistry arrays;

  VolumeRequestFilter(
      Volumes volumes,
      VolumeDeclarations declarations,
      VolumeStarter starter,
      VolumeUsers users,
      RunningArrayRegistry arrays) {
    this.volumes = volumes;
    this.declarations = declarations;
    this.starter = starter;
    this.users = users;
    this.arrays = arrays;
  }

  /**
   * Checks a request, and returns the one to execute in its place.
   *
   * @throws IOException if the request breaks a rule of volumes
   */
  public NodeRequest<?> apply(NodeRequest<?> request) throws IOException {
    return request instanceof NodeRequest.DryRun(NodeRequest<?> change)
        ? new NodeRequest.DryRun(apply(change, true))
        : apply(request, false);
  }

  private NodeRequest<?> apply(NodeRequest<?> request, boolean dryRun) throws IOException {
    return switch (request) {
      case NodeRequest.Add r ->
          new NodeRequest.Add(r.array(), admit(r.array(), r.disk(), dryRun), r.force());
      case NodeRequest.ReAdd r ->
          new NodeRequest.ReAdd(r.array(), admit(r.array(), r.disk(), dryRun), r.force());
      case NodeRequest.Replace r ->
          new NodeRequest.Replace(
              r.array(), r.disk(), admit(r.array(), r.with(), dryRun), r.force(), r.resume());
      case NodeRequest.ChangeBitmap r -> unlessVolume(r, r.array(), "bitmap");
      case NodeRequest.ChangeLogicalBlocks r -> unlessVolume(r, r.array(), "sector size");
      case NodeRequest.ChangeSectorSize r -> unlessVolume(r, r.array(), "sector size");
      case NodeRequest.ChangeChecksums r when !r.on().orElse(true) ->
          unlessVolume(r, r.array(), "checksums");
      default -> request;
    };
  }

  /** Returns whether a request changes the size of a volume, which {@link #grow} does. */
  public boolean isResize(NodeRequest.Grow request) {
    return request.sizeBytes().isPresent() && isVolume(request.array());
  }

  private boolean isVolume(String name) {
    return arrays.state(name).running().filter(RunningArray::isVolume).isPresent();
  }

  private NodeRequest<?> unlessVolume(NodeRequest<?> request, String name, String property)
      throws ArrayException {
    if (isVolume(name)) {
      throw ArrayException.failed(
          "%s is a volume, which keeps the %s that it was created with; copy its data to a new volume or to an array on disks"
              .formatted(name, property));
    }
    return request;
  }

  /** Returns the name under which a disk may join a running array. */
  private String admit(String name, String disk, boolean dryRun) throws IOException {
    RunningArray array = arrays.find(name);
    if (array.isVolume()) {
      checkIsFileOf(name, array.uuid(), disk);
      return dryRun || array.hasDisk(disk) ? disk : volumes.reclaim(disk);
    }
    if (PoolFileNames.isPoolFile(disk)) {
      throw ArrayException.refused(
          "%s is a file of a volume, and %s is an array on disks; name another disk"
              .formatted(disk, name));
    }
    return disk;
  }

  private static void checkIsFileOf(String name, UUID uuid, String disk) throws ArrayException {
    if (PoolFileNames.of(disk)
        .filter(file -> file.array().equals(uuid) && !file.temporary())
        .isEmpty()) {
      throw ArrayException.failed(
          "%s is a volume, whose members are its own files in pools, and %s is not one of them; name a pool as HOST:POOL"
              .formatted(name, disk));
    }
  }

  /**
   * Starts a volume from the files that a request names. A read-only start is an inspection, which
   * any file may undergo under any name.
   *
   * @return the volume, or empty if the request is for an ordinary array
   */
  public Optional<RunningArray> assemble(NodeRequest.Assemble request)
      throws IOException, InterruptedException {
    Optional<MemberFileName> file =
        request.disks().stream().flatMap(disk -> PoolFileNames.of(disk).stream()).findFirst();
    if (file.isEmpty() || request.readOnly()) {
      return Optional.empty();
    }
    String name = request.array();
    UUID uuid = file.get().array();
    if (volumes.find(name).filter(record -> record.uuid().equals(uuid)).isEmpty()) {
      throw ArrayException.refused(
          "%1$s is a file of the volume %2$s, which starts only under that name and with its record; run mirrorctl assemble %2$s --remember, or add --readonly to inspect the file"
              .formatted(file.get(), file.get().volume()));
    }
    arrays.checkNameAvailable(name);
    for (String disk : request.disks()) {
      checkIsFileOf(name, starter.ready(name).uuid(), disk);
    }
    List<String> disks = new ArrayList<>();
    for (String disk : request.disks()) {
      disks.add(volumes.reclaim(disk));
    }
    return Optional.of(
        starter.assemble(
            new NodeRequest.Assemble(
                name, disks, request.run(), false, request.force(), request.coherent()),
            Optional.empty()));
  }

  /** Enlarges a volume, or describes what that would do. */
  public String grow(NodeRequest.Grow request, boolean dryRun) throws IOException {
    String name = request.array();
    long bytes = request.sizeBytes().orElseThrow();
    if (bytes == NodeRequest.Grow.LARGEST || request.members().isPresent()) {
      throw new CommandException(
          ExitCode.USAGE,
          "%s is a volume, so --size needs a size such as 50G, and cannot be combined with --members"
              .formatted(name));
    }
    long before = arrays.find(name).clientDevice().sizeBytes();
    return "%s would have %s instead of %s"
        .formatted(
            name, ByteSize.format(volumes.grow(name, bytes, dryRun)), ByteSize.format(before));
  }

  /**
   * Records the settings of a running volume. For any other array, this method frees the name from
   * the record of a former volume.
   *
   * @return whether the array is a volume
   */
  public boolean remember(String name) throws IOException {
    RunningArray array = arrays.find(name);
    if (!array.isVolume()) {
      // An unshared array is recorded locally, which must work without ZooKeeper.
      if (array.isShared()) {
        declarations.reload();
      }
      if (declarations.records().orElseGet(Map::of).values().stream()
          .anyMatch(record -> record.name().equals(name))) {
        volumes.releaseName(name);
      }
      return false;
    }
    if (volumes.find(name).filter(record -> record.uuid().equals(array.uuid())).isEmpty()) {
      throw ArrayException.failed(
          "%1$s runs from files in pools, but has no record; run mirrorctl stop %1$s, and adopt the files with mirrorctl assemble VOLUME --remember"
              .formatted(name));
    }
    volumes.setMode(array.uuid(), array.request().readOnly(), array.request().coherent());
    declarations.reload();
    return true;
  }

  /**
   * Stops a volume on all nodes, and leaves its files unclaimed.
   *
   * @return false if no volume has the name
   */
  public boolean forget(String name) throws IOException, InterruptedException {
    if (declarations.declared(name).isEmpty()) {
      return false;
    }
    Optional<String> host = arrays.isRunning(name) ? arrays.attachedBy(name) : Optional.empty();
    if (host.isPresent()) {
      throw ArrayException.refused(
          "%1$s is attached on %2$s; first run mirrorctl detach %1$s --forget there"
              .formatted(name, host.get()));
    }
    boolean _ = arrays.reconciler().stop(name);
    volumes.forget(name);
    declarations.reload();
    return true;
  }

  /** Keeps the volume that a change maps as a LUN from being deleted until the result is closed. */
  public VolumeUsers.Registration holdFor(TargetChangeRequest change) throws IOException {
    return change instanceof TargetChangeRequest.Map map
        ? users.enter(map.array(), VolumeUsers.Use.MAPPING)
        : () -> {};
  }
}
