package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.NodeRequest.Outcome;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.pools.PoolView;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRequest;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;

/**
 * Executes the requests of {@link VolumeChange}, and their dry runs.
 *
 * <p>Threading: any thread.
 */
public final class VolumeCommands {
  private final Volumes volumes;
  private final VolumeDeclarations declarations;
  private final VolumeStarter starter;
  private final VolumeDeletion deletion;
  private final PoolNames names;
  private final RunningArrayRegistry arrays;
  private final boolean isClustered;

  VolumeCommands(
      Volumes volumes,
      VolumeDeclarations declarations,
      VolumeStarter starter,
      VolumeDeletion deletion,
      PoolNames names,
      RunningArrayRegistry arrays,
      boolean isClustered) {
    this.isClustered = isClustered;
    this.volumes = volumes;
    this.declarations = declarations;
    this.starter = starter;
    this.deletion = deletion;
    this.names = names;
    this.arrays = arrays;
  }

  /**
   * Executes a request, and returns the response that it declares.
   *
   * @param detail describes a running array
   */
  public Object execute(VolumeChange<?> request, Function<RunningArray, ArrayDetail> detail)
      throws IOException, InterruptedException {
    return switch (request) {
      case VolumeChange.Create r -> start(volumes.create(requestOf(r), false));
      case VolumeChange.Delete r -> deletion.run(r.array());
      case VolumeChange.DeleteFile r -> deleteFile(r);
      case VolumeChange.AddMember r ->
          detail.apply(giveFile(r.array(), r.pool(), () -> add(r, false)));
      case VolumeChange.ReplaceMember r ->
          detail.apply(giveFile(r.array(), r.pool(), () -> replace(r, false)));
      case VolumeChange.Drain r -> drain(r);
      case VolumeChange.Start r -> detail.apply(starter.start(r));
      case VolumeChange.StartAll r -> starter.startAll(r.run());
      case VolumeChange.Adopt r -> detail.apply(adopt(r));
    };
  }

  /** Describes what a request would do. */
  public String dryRun(VolumeChange<?> request) throws IOException, InterruptedException {
    return switch (request) {
      case VolumeChange.Create r -> describe(volumes.create(requestOf(r), true));
      case VolumeChange.Delete r -> deletion.dryRun(r.array());
      case VolumeChange.DeleteFile r ->
          "%s would be deleted"
              .formatted(
                  names.describe(volumes.deleteFile(names.pool(r.pool()).label(), r.file(), true)));
      case VolumeChange.AddMember r ->
          "a new file in %s would be added to %s".formatted(add(r, true), r.array());
      case VolumeChange.ReplaceMember r ->
          "a new file in %s would be rebuilt while %s stays in use, and the old file would then be removed"
              .formatted(replace(r, true), r.disk());
      case VolumeChange.Drain r -> describe(r, names.pool(r.pool()), "would be");
      case VolumeChange.Start _, VolumeChange.StartAll _, VolumeChange.Adopt _ ->
          throw new CommandException(ExitCode.USAGE, "the start of a volume has no dry run");
    };
  }

  /** Returns the path or URL of a file in a pool. */
  public String locate(NodeRequest.Locate request) throws IOException {
    return names.locate(request);
  }

  /** Learns of the pools that other hosts have just published. This method blocks. */
  public void refreshPools() {
    var _ = names.pools().refresh();
  }

  VolumeCopies copies() {
    return volumes.copies();
  }

  /** Waits until a volume that has just been created runs on this node. */
  VolumeChange.Created start(CreatedVolume created) throws IOException, InterruptedException {
    VolumeRecord volume = created.record();
    try {
      declarations.reload();
    } catch (IOException e) {
      throw WorkState.CONTINUES.mark(e);
    }
    // A repeated command does not undo an operator's stop.
    if (!created.existed() || !(arrays.state(volume.name()) instanceof ArrayState.Stopped)) {
      RunningArray _ = awaitRunning(volume, created.existed() ? "exists" : "was created");
    }
    return new VolumeChange.Created(
        volume.name(),
        volume.uuid(),
        volume.sizeBytes(),
        volume.sectorBytes(),
        names.members(volume),
        created.existed());
  }

  private RunningArray awaitRunning(VolumeRecord volume, String achieved)
      throws IOException, InterruptedException {
    try {
      return starter.awaitRunning(volume);
    } catch (IOException e) {
      throw ArrayException.failed(
          "the volume %s %s, but is not running: %s"
              .formatted(volume.name(), achieved, e.getMessage()),
          e);
    }
  }

  private VolumeRequest requestOf(VolumeChange.Create request) throws IOException {
    return resolve(
        new VolumeRequest(
            request.array(),
            request.sizeBytes(),
            request.members(),
            request.sectorBytes(),
            request.pools(),
            request.coherent()));
  }

  /** Checks a request, and completes the names of its pools. */
  VolumeRequest resolve(VolumeRequest request) throws IOException {
    if (request.coherent() && !isClustered) {
      throw new CommandException(
          ExitCode.USAGE,
          "--coherent serializes the requests of several nodes, but this node is not in a cluster; omit the option");
    }
    List<String> pools = new ArrayList<>();
    for (String pool : request.pools()) {
      pools.add(names.pool(pool).label());
    }
    return new VolumeRequest(
        request.name(),
        request.sizeBytes(),
        request.members(),
        request.sectorBytes(),
        pools,
        request.coherent());
  }

  static String describe(CreatedVolume plan) {
    VolumeRecord volume = plan.record();
    return (plan.existed()
            ? "the volume %s already exists, with %s and %d-byte sectors in %s"
            : "the volume %s would be created, with %s and %d-byte sectors in %s")
        .formatted(
            volume.name(),
            ByteSize.format(volume.sizeBytes()),
            volume.sectorBytes(),
            String.join(" and ", plan.pools()));
  }

  private Outcome deleteFile(VolumeChange.DeleteFile request) throws IOException {
    VolumeFile file = volumes.deleteFile(names.pool(request.pool()).label(), request.file(), false);
    boolean isPending =
        WorkState.CONTINUES
            .ifFails(
                () -> volumes.awaitRemoval(file.fileName().array(), VolumeDeletion.REMOVAL_TIMEOUT))
            .contains(file);
    return new Outcome(
        names.describe(file)
            + (isPending ? " will be removed as soon as its pool allows it" : ": deleted"));
  }

  /** Runs a step that records and adds a new file. The loop resumes it if the file stays listed. */
  private RunningArray giveFile(String name, String pool, Await.Task<String> step)
      throws IOException {
    checkIsVolume(name, pool);
    UUID target = names.pool(pool).uuid();
    List<VolumeFile> before = WorkState.ENDED.ifFails(() -> membersIn(name, target));
    try {
      String _ = step.run();
    } catch (IOException e) {
      WorkState state;
      try {
        state = before.containsAll(membersIn(name, target)) ? WorkState.ENDED : WorkState.CONTINUES;
      } catch (IOException unreadable) {
        state = WorkState.UNKNOWN;
      }
      throw state.mark(e);
    }
    return WorkState.CONTINUES.ifFails(() -> arrays.find(name));
  }

  private List<VolumeFile> membersIn(String name, UUID pool) throws IOException {
    return volumes.find(name).stream()
        .flatMap(volume -> volume.memberFiles().stream())
        .filter(file -> file.pool().equals(pool))
        .toList();
  }

  private String add(VolumeChange.AddMember request, boolean dryRun) throws IOException {
    checkIsVolume(request.array(), request.pool());
    return volumes.addMember(request.array(), names.pool(request.pool()).label(), dryRun);
  }

  private String replace(VolumeChange.ReplaceMember request, boolean dryRun) throws IOException {
    checkIsVolume(request.array(), request.pool());
    return volumes.replaceMember(
        request.array(), request.disk(), Optional.of(names.pool(request.pool()).label()), dryRun);
  }

  private void checkIsVolume(String array, String pool) throws IOException {
    if (!arrays.find(array).isVolume()) {
      throw ArrayException.failed(
          "%s is a pool, but %s is an array on disks, and an array never mixes the two; name a disk"
              .formatted(pool, array));
    }
  }

  private Outcome drain(VolumeChange.Drain request) throws IOException {
    PoolView pool = names.pool(request.pool());
    volumes.setDrained(pool.label(), !request.cancel());
    return new Outcome(describe(request, pool, "will be"));
  }

  private String describe(VolumeChange.Drain request, PoolView pool, String verb) {
    if (request.cancel()) {
      return "%s %s used for new members again".formatted(pool.label(), verb);
    }
    List<String> affected =
        volumes.records().stream()
            .filter(volume ->
                volume.memberFiles().stream().anyMatch(file -> file.pool().equals(pool.uuid())))
            .map(VolumeRecord::name)
            .sorted()
            .toList();
    return affected.isEmpty()
        ? "%s holds no member, and none %s placed there".formatted(pool.label(), verb)
        : "the members of %s %s moved out of %s, and none %s placed there"
            .formatted(PoolOverview.abbreviate(affected), verb, pool.label(), verb);
  }

  private RunningArray adopt(VolumeChange.Adopt request) throws IOException, InterruptedException {
    Optional<VolumeRecord> volume = volumes.adopt(request.array(), request.uuid());
    if (volume.isPresent()) {
      return request.uuid().isPresent()
          ? startChosen(volume.get())
          : awaitRunning(volume.get(), "is recorded");
    }
    if (request.uuid().isPresent()) {
      throw ArrayException.failed(
          "no available pool has an unclaimed file of %s; mirrorctl status lists the unclaimed files"
              .formatted(request.array()));
    }
    return arrays.find(request.array());
  }

  /** The operator has named the array, so files of a namesake do not hold it back on this node. */
  private RunningArray startChosen(VolumeRecord volume) throws IOException, InterruptedException {
    try {
      return starter.start(new VolumeChange.Start(volume.name(), false, false, false, false));
    } catch (IOException e) {
      // The automatic start may have come first, and otherwise it reports the same cause.
      return awaitRunning(volume, "is recorded");
    }
  }
}
