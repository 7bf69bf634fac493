package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.SuperblockArrayName;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/**
 * The specification of a new array, for programs that create an array the way {@code mirrorctl
 * create} does. Disks that contain data are rejected, unless {@link #withForce} is set or they are
 * erased.
 *
 * @param name at most 31 letters, digits and {@code _ . -}
 * @param disks the members, which are existing files or block devices
 * @param spares the disks that replace failed members
 * @param sizeBytes the size to use on each disk, a multiple of 1024; 0 for all available space.
 *     With checksums, it is rounded down to a multiple of 4096
 * @param nodes the number of nodes that can use the array concurrently, 1 to 256. This value
 *     applies only if a cluster node creates the array; any other array is for one host
 * @param assumeClean whether to skip the initial resync because the disks are already identical,
 *     like newly created files
 * @param force whether to use disks that hold data, which the array can then show
 * @param checksums empty for an array without checksums; the value has no effect. An array gets no
 *     checksums if they would overwrite the data of a former array on its disks, unless the disks
 *     are erased
 */
@Api
public record NewArray(
    String name,
    List<String> disks,
    List<String> spares,
    long sizeBytes,
    int nodes,
    boolean assumeClean,
    boolean force,
    Optional<Checksums.Verify> checksums) {

  /**
   * Validates everything that can be checked without accessing the disks.
   *
   * @throws IllegalArgumentException if a value is invalid; the message says which
   */
  public NewArray {
    SuperblockArrayName.validationError(name)
        .ifPresent(reason -> {
          throw new IllegalArgumentException(reason);
        });
    disks = List.copyOf(disks);
    spares = List.copyOf(spares);
    checkArgument(!disks.isEmpty(), "array %s has no disks", name);
    var names = new HashSet<String>();
    Stream.of(disks, spares)
        .flatMap(List::stream)
        .forEach(disk -> checkArgument(names.add(disk), "disk %s is named twice", disk));
    checkArgument(
        sizeBytes >= 0 && sizeBytes % 1024 == 0,
        "invalid size of %s bytes per disk: expected a multiple of 1024, or 0 for the"
            + " whole disk",
        sizeBytes);
    checkArgument(
        nodes >= 1 && nodes <= 256,
        "cannot create an array for %s nodes: expected 1 to 256",
        nodes);
  }

  /** Creates a specification with checksums. */
  public NewArray(
      String name,
      List<String> disks,
      List<String> spares,
      long sizeBytes,
      int nodes,
      boolean assumeClean,
      boolean force) {
    this(
        name,
        disks,
        spares,
        sizeBytes,
        nodes,
        assumeClean,
        force,
        Optional.of(Checksums.Verify.ALL));
  }

  /** Returns the specification of an array with checksums that fills the given disks. */
  public static NewArray of(String name, String... disks) {
    return new NewArray(
        name, List.of(disks), List.of(), 0, MemberLayout.DEFAULT_NODES, false, false);
  }

  /** Returns a copy with the given function applied to each disk name. */
  public NewArray withNames(UnaryOperator<String> names) {
    return new NewArray(
        name,
        disks.stream().map(names).toList(),
        spares.stream().map(names).toList(),
        sizeBytes,
        nodes,
        assumeClean,
        force,
        checksums);
  }

  /** Returns a copy with the given spares. */
  public NewArray withSpares(String... value) {
    return new NewArray(
        name, disks, List.of(value), sizeBytes, nodes, assumeClean, force, checksums);
  }

  /** Returns a copy that uses the given number of bytes on each disk. */
  public NewArray withSizeBytes(long value) {
    return new NewArray(name, disks, spares, value, nodes, assumeClean, force, checksums);
  }

  /** Returns a copy that lets the given number of nodes use the array concurrently. */
  public NewArray withNodes(int value) {
    return new NewArray(name, disks, spares, sizeBytes, value, assumeClean, force, checksums);
  }

  /** Returns a copy that treats the disks as already identical. */
  public NewArray withAssumeClean() {
    return new NewArray(name, disks, spares, sizeBytes, nodes, true, force, checksums);
  }

  /** Returns a copy that accepts disks with data, which is neither erased nor hidden. */
  public NewArray withForce() {
    return new NewArray(name, disks, spares, sizeBytes, nodes, assumeClean, true, checksums);
  }

  /**
   * Returns a copy with checksums, which are the default. The checksums occupy a thousandth of each
   * disk. Data that does not match its checksum is repaired from another disk.
   *
   * @param reads has no effect, because all reads are verified
   */
  public NewArray withChecksums(Checksums.Verify reads) {
    return new NewArray(
        name, disks, spares, sizeBytes, nodes, assumeClean, force, Optional.of(reads));
  }

  /** Returns a copy without checksums, whose clients can receive silently corrupted data. */
  public NewArray withoutChecksums() {
    return new NewArray(
        name, disks, spares, sizeBytes, nodes, assumeClean, force, Optional.empty());
  }

  /** Returns the members, followed by the spares. */
  public List<String> allDisks() {
    return ImmutableList.<String>builder().addAll(disks).addAll(spares).build();
  }

  /**
   * Returns a request to create this array on the given disks, which are already open.
   *
   * @param open the devices of {@link #allDisks}, in the same order
   * @param cluster the cluster whose nodes will share the array; empty for an array of this host
   *     only
   */
  @Internal
  public ArrayCreation.Request on(List<? extends BlockDevice> open, Optional<String> cluster) {
    var request =
        new ArrayCreation.Request(
            cluster
                .map(shared -> SuperblockArrayName.withPrefix(shared, name))
                .orElseGet(() -> SuperblockArrayName.withHostPrefix(HostName.local(), name)),
            open.subList(0, disks.size()),
            open.subList(disks.size(), open.size()),
            List.of(),
            cluster.isPresent() ? BitmapKind.CLUSTERED : BitmapKind.INTERNAL,
            nodes,
            cluster.orElse(""),
            0,
            sizeBytes / SectorRange.SECTOR_BYTES,
            assumeClean,
            force,
            false);
    return checksums.map(request::withChecksums).orElse(request);
  }
}
