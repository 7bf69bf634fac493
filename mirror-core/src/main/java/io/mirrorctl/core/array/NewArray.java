package io.mirrorctl.core.array;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.SetName;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/**
 * An array that a program wants to have made, as {@code mirrorctl create} makes them. Disks that
 * hold anything are refused, unless {@link #withForce} says that it may be lost.
 *
 * @param name letters, digits and {@code _ . -}, 31 at most
 * @param disks its members: files or block devices that exist already
 * @param spares disks that take the place of members that fail
 * @param sizeBytes what to use of each disk, a multiple of 1024; 0 for as much as there is
 * @param nodes how many nodes can have the array in use at once, 1 to 256, if it is made by a node
 *     of a cluster; the array is for one host otherwise
 * @param assumeClean the disks are equal already, as new files are: nothing is copied at first
 * @param force also take disks that hold something, which is lost
 * @param checksums which reads are verified; empty for an array without checksums
 */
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
   * Checks what can be checked without the disks.
   *
   * @throws IllegalArgumentException saying what no array can have
   */
  public NewArray {
    SetName.objection(name)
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
        "%s bytes of each disk: a multiple of 1024 is expected, or 0 for all",
        sizeBytes);
    checkArgument(nodes >= 1 && nodes <= 256, "%s nodes: 1 to 256 are expected", nodes);
  }

  /** Without checksums. */
  public NewArray(
      String name,
      List<String> disks,
      List<String> spares,
      long sizeBytes,
      int nodes,
      boolean assumeClean,
      boolean force) {
    this(name, disks, spares, sizeBytes, nodes, assumeClean, force, Optional.empty());
  }

  /** An array that uses these disks whole. */
  public static NewArray of(String name, String... disks) {
    return new NewArray(
        name, List.of(disks), List.of(), 0, MemberLayout.DEFAULT_NODES, false, false);
  }

  /** The same of the same disks by other names. */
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

  /** The same with spares. */
  public NewArray withSpares(String... value) {
    return new NewArray(
        name, disks, List.of(value), sizeBytes, nodes, assumeClean, force, checksums);
  }

  /** The same, with so much of each disk. */
  public NewArray withSizeBytes(long value) {
    return new NewArray(name, disks, spares, value, nodes, assumeClean, force, checksums);
  }

  /** The same for so many nodes at once. */
  public NewArray withNodes(int value) {
    return new NewArray(name, disks, spares, sizeBytes, value, assumeClean, force, checksums);
  }

  /** The same of disks that are equal already. */
  public NewArray withAssumeClean() {
    return new NewArray(name, disks, spares, sizeBytes, nodes, true, force, checksums);
  }

  /** The same, although the disks hold something, which is lost. */
  public NewArray withForce() {
    return new NewArray(name, disks, spares, sizeBytes, nodes, assumeClean, true, checksums);
  }

  /**
   * The same with checksums, which take a thousandth of each disk. A disk that does not match them
   * is mended from another one.
   *
   * @param reads an array for several nodes takes only {@code CACHED}, and verifies no reads
   */
  public NewArray withChecksums(Checksums.Verify reads) {
    return new NewArray(
        name, disks, spares, sizeBytes, nodes, assumeClean, force, Optional.of(reads));
  }

  /** Members, then spares. */
  public List<String> allDisks() {
    return ImmutableList.<String>builder().addAll(disks).addAll(spares).build();
  }

  /**
   * What is to be made of the disks.
   *
   * @param open {@link #allDisks}, in that order
   * @param cluster whose nodes are to share the array; empty: it is for this host
   */
  public ArrayCreation.Request on(List<? extends BlockDevice> open, Optional<String> cluster) {
    var request =
        new ArrayCreation.Request(
            cluster
                .map(shared -> SetName.inSuperblock(shared, name))
                .orElseGet(() -> SetName.onHost(HostName.ours(), name)),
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
