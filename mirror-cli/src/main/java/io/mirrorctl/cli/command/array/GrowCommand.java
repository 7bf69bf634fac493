package io.mirrorctl.cli.command.array;

import io.mirrorctl.attach.FileSystemResizer;
import io.mirrorctl.cli.command.base.SizeConverters;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Command;
import picocli.CommandLine.ITypeConverter;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Option;
import picocli.CommandLine.Spec;

/** The {@code grow} command, which changes an array's members, size, bitmap or checksums. */
@Command(
    name = "grow",
    description = {
      "Change an array's members, size, bitmap or checksums.",
      "Added space is zeroed before the size changes, which can take hours on whole disks.",
      "The change applies to all nodes that use the array. An attached device grows"
          + " within seconds. Other NBD clients see the new size when they reconnect."
    })
public final class GrowCommand extends ArraySubcommand {
  private static final int MIN_ARRAY_BYTES = 4096;
  private static final int VOLUME_SIZE_STEP = 4096;

  /**
   * The maximum factor by which the array can be shrunk if {@code --size} has no unit. Shrinking by
   * a larger factor is refused even with {@code --force}.
   */
  private static final int IMPLAUSIBLE_SHRINK_FACTOR = 64;

  @Option(
      names = "--members",
      paramLabel = "N",
      description = "The new number of members. Spares take the new roles.")
  private Integer members;

  @Option(
      names = "--size",
      converter = SizeOrIncrement.class,
      paramLabel = "SIZE",
      description =
          "The new size, such as 1.5T, an amount to add, such as +10G, or max for all the"
              + " space on the members. A number without a suffix"
              + " (K, M, G or T) means bytes, not KiB as in mdadm.")
  private ByteSize size;

  @Option(
      names = "--resize-fs",
      description =
          "Also enlarge the array's mounted ext3, ext4 or XFS file system. This works as root"
              + " on the host that has mounted it; elsewhere, the command prints that host and what"
              + " to run there. Without --size, only the file system is enlarged.")
  private boolean resizeFs;

  @Option(
      names = "--force",
      description =
          "Allow the array to shrink, which destroys the data beyond the new end. A shrink"
              + " that would truncate a recognized file system or partition is still refused. With"
              + " --bitmap clustered, accept NBD servers that do not guarantee that all nodes see"
              + " the same data.")
  private boolean force;

  @Option(
      names = "--bitmap",
      paramLabel = "KIND",
      description = {
        "The new bitmap type: ${COMPLETION-CANDIDATES}. A clustered bitmap lets several"
            + " nodes use the array concurrently.",
        "No other node may be using the array, and its NBD clients are disconnected"
            + " briefly. If the node crashes during the change, the array may have no bitmap;"
            + " repeat the command."
      })
  private CreateCommand.Bitmap bitmap;

  @Option(
      names = "--bitmap-chunk",
      paramLabel = "SIZE",
      description =
          "With --bitmap, the amount of data that one bit covers, a power of two from 4K to"
              + " 2G.")
  private ByteSize bitmapChunk;

  @Option(
      names = "--nodes",
      paramLabel = "N",
      description =
          "With --bitmap clustered, the maximum number of nodes that can use the array"
              + " concurrently, from 2 to 256.")
  private Integer nodes;

  @Option(
      names = "--logical-block-size",
      converter = SizeConverters.SectorBytes.class,
      paramLabel = "N",
      description = {
        "Set the sector size to 512, 1024, 2048 or 4096 bytes, and record it for Linux"
            + " too. Partition tables and file systems created for another size may become"
            + " unusable. Linux before 6.19 cannot assemble such an array. The value 0 removes"
            + " the record for Linux, and returns to the sector size of the disks if that is"
            + " smaller.",
        "No other node may be using the array, and its NBD clients are disconnected" + " briefly."
      })
  private Integer logicalBlock;

  @Option(
      names = "--sector-size",
      converter = SizeConverters.SectorBytes.class,
      paramLabel = "N",
      description = {
        "Change or confirm the sector size that clients see: 512, 1024, 2048 or 4096 bytes."
            + " Partition tables and file systems created for another size may become unusable."
            + " Unlike --logical-block-size, this option does not lock out older Linux kernels.",
        "No other node may be using the array, and its NBD clients are disconnected briefly."
      })
  private @Nullable Integer sectorSize;

  @Option(
      names = "--checksums",
      paramLabel = "on|off",
      description = {
        "Enable or disable checksums, which identify the correct copy when members"
            + " differ. Checksums need a thousandth of each disk beyond the end of the array."
            + " Checksums are computed in the background, and again after the array shrinks.",
        "Other nodes keep running. Disable checksums while you change the bitmap."
      })
  private @Nullable Switch checksums;

  @Option(
      names = "--verify-reads",
      paramLabel = "all|cached",
      description = "Has no effect, because every read is verified.")
  private CreateCommand.@Nullable VerifyReads verifyReads;

  @Option(
      names = "--assume-clean",
      description =
          "Do not zero the added space, so that it shows what the disks held, for example to undo a"
              + " shrink. Use this option only if that space is identical on all members.")
  private boolean assumeClean;

  @Option(
      names = "--wait",
      description =
          "Wait until all data is copied or, with --checksums on, until all checksums are"
              + " computed.")
  private boolean wait;

  @Mixin private DryRunOption dryRun;

  @Spec private CommandSpec command;

  private Optional<FileSystemResizer> resizer = Optional.empty();
  private Optional<ArrayDetail> beforeShrink = Optional.empty();

  /** The values of {@code --checksums}, spelled as on the command line. */
  enum Switch {
    on,
    off
  }

  /** Converts the value of {@code --size}, without the plus sign that marks an increment. */
  static final class SizeOrIncrement implements ITypeConverter<ByteSize> {
    @Override
    public ByteSize convert(String text) {
      return SizeConverters.size(text.strip().replaceFirst("^\\+(?=[\\d.])", ""));
    }
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (resizeFs
        && (force
            || Stream.of(members, bitmap, logicalBlock, sectorSize, checksums, verifyReads)
                .anyMatch(Objects::nonNull))) {
      throw usage(
          "--resize-fs only enlarges a file system, so it cannot be combined with --force or with changes other than --size");
    }
    if (sectorSize != null) {
      return changeSectorSize(console, sectorSize);
    }
    if (checksums != null || verifyReads != null) {
      return changeChecksums(console);
    }
    if (logicalBlock != null) {
      return changeLogicalBlocks(console);
    }
    if (bitmap != null) {
      return changeBitmap(console);
    }
    if (members == null && size == null && !resizeFs) {
      throw usage(
          "nothing to grow: give --members, --size, --resize-fs, --bitmap, --sector-size, --logical-block-size or --checksums");
    }
    if (bitmapChunk != null || nodes != null) {
      throw usage("--bitmap-chunk and --nodes require --bitmap");
    }
    if (members != null && (members < 1 || members > 8)) {
      throw usage("--members %d: an array has 1 to 8 members", members);
    }
    if (assumeClean && size == null) {
      throw usage("--assume-clean requires --size, because it applies only to the added space");
    }
    if (resizeFs && size == null) {
      return growWithFileSystem(console, Optional.empty());
    }
    boolean adds = size != null && typedSize().startsWith("+");
    NodeRequest.Grow grow =
        new NodeRequest.Grow(
            array(),
            members == null ? OptionalInt.empty() : OptionalInt.of(members),
            size == null
                ? OptionalLong.empty()
                : OptionalLong.of(adds ? increasedSize(console) : absoluteSize(console)),
            // An increment must not shrink an array that another command has just enlarged.
            force && !adds,
            assumeClean);
    if (grow.force() && size != null) {
      ArrayDetail before = send(console, new NodeRequest.Detail(array()));
      beforeShrink = Optional.of(before).filter(_ -> size.bytes() < before.sizeBytes());
    }
    return resizeFs ? growWithFileSystem(console, Optional.of(grow)) : change(console, grow);
  }

  private ExitCode growWithFileSystem(Console console, Optional<NodeRequest.Grow> grow)
      throws IOException, InterruptedException {
    var detail = new NodeRequest.Detail(array());
    ArrayDetail before = send(console, detail);
    long current = before.sizeBytes();
    // The size of a volume is rounded up, and the command that has set it must be repeatable.
    if (grow.isPresent()
        && !typedSize().startsWith("+")
        && current - size.bytes() >= VOLUME_SIZE_STEP) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s already has %s, and --resize-fs never shrinks; give a larger size, or omit --size to enlarge only the file system"
              .formatted(array(), ByteSize.format(current)));
    }
    // A volume cannot shrink again, so the obstacles must be found before it grows.
    resizer = FileSystemResizer.prepare(array(), before.uuid());
    if (resizer.isEmpty() && grow.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          "the file system cannot be enlarged from here; " + remainingGrowth().text());
    }
    if (!dryRun.isGiven()) {
      return change(console, grow.isPresent() ? grow.get() : detail);
    }
    List<String> effects = new ArrayList<>();
    if (grow.isPresent()) {
      effects.add(send(console, new NodeRequest.DryRun(grow.get())).text());
    }
    effects.add(
        resizer.isPresent()
            ? "the file system at %s would be enlarged to fill %s"
                .formatted(resizer.get().directory(), array())
            : remainingGrowth().text());
    return printDryRun(console, effects);
  }

  @Override
  CommandOutputReport finishChange(Console console, ArrayDetail array)
      throws IOException, InterruptedException {
    if (resizer.isPresent()) {
      return FileSystemGrowth.resize(resizer.get(), array, console).report(console);
    }
    if (beforeShrink.isPresent() && array.sizeBytes() < beforeShrink.get().sizeBytes()) {
      console.note(
          "growing the array zeroes the removed space; only this command brings its data back%s: mirrorctl grow %s --size %dK --assume-clean",
          array.checksums().isPresent()
              ? ", except for the start, which the checksums have overwritten"
              : "",
          ShellQuoter.quote(array()),
          beforeShrink.get().sizeBytes() >> 10);
    }
    if (size != null && beforeShrink.isEmpty()) {
      FileSystemGrowth remaining;
      try {
        remaining = remainingGrowth();
      } catch (IOException e) {
        // A failure would invite a repetition, which adds an increment twice.
        console.note("%s has its new size, but its users are unknown: %s", array(), e.getMessage());
        remaining = FileSystemGrowth.onUnknownHost(array());
      }
      if (resizeFs || remaining.host().isPresent()) {
        return remaining.report(console);
      }
    }
    return super.finishChange(console, array);
  }

  private FileSystemGrowth remainingGrowth() throws IOException, InterruptedException {
    FileSystemGrowth remaining =
        FileSystemGrowth.remaining(
            array(),
            node().call(new NodeRequest.Holders()).getOrDefault(array(), ArrayHolder.NONE),
            node().call(new NodeRequest.MountedFileSystems()));
    return resizeFs && remaining.host().isEmpty() && isLun()
        ? FileSystemGrowth.onInitiator(array())
        : remaining;
  }

  private boolean isLun() throws IOException, InterruptedException {
    return targets().stream()
        .flatMap(target -> target.luns().stream())
        .anyMatch(lun -> lun.array().equals(array()));
  }

  private String typedSize() {
    return command.findOption("--size").originalStringValues().getLast().strip();
  }

  private long absoluteSize(Console console) throws IOException, InterruptedException {
    if (size.bytes() == 0) {
      throw usage("the size of an array cannot be 0 bytes");
    }
    checkNoShrinkWithoutUnit(console);
    return size.isMax() ? NodeRequest.Grow.LARGEST : size.bytes();
  }

  private long increasedSize(Console console) throws IOException, InterruptedException {
    if (size.bytes() < MIN_ARRAY_BYTES) {
      throw usage("--size %s adds only %s; add at least 4K, as in --size +10G", typedSize(), size);
    }
    long current = send(console, new NodeRequest.Detail(array())).sizeBytes();
    if (size.bytes() >= Long.MAX_VALUE - current) {
      throw usage("--size %s is too large; the new size must be less than 8 EiB", typedSize());
    }
    return current + size.bytes();
  }

  /**
   * Rejects a request to shrink the array if the new size has no unit. A user who omits the unit
   * probably means KiB, as in mdadm, but mirrorctl reads the number as bytes. Because the size is
   * probably a mistake, the error message must not suggest {@code --force}.
   */
  private void checkNoShrinkWithoutUnit(Console console) throws IOException, InterruptedException {
    String typed = typedSize();
    if (!typed.chars().allMatch(Character::isDigit)) {
      return;
    }
    long current = send(console, new NodeRequest.Detail(array())).sizeBytes();
    if (size.bytes() < (force ? current / IMPLAUSIBLE_SHRINK_FACTOR : current)) {
      throw new CommandException(
          size.bytes() < MIN_ARRAY_BYTES ? ExitCode.USAGE : ExitCode.PROTECTED,
          "%1$s: --size %2$s means %2$s bytes, and shrinking the array from %3$s to %4$s loses data; if you meant KiB, as in mdadm, use --size %2$sK; if you meant to shrink the array, specify the size with a unit"
              .formatted(array(), typed, ByteSize.format(current), size));
    }
  }

  private ExitCode change(Console console, NodeRequest<ArrayDetail> request)
      throws IOException, InterruptedException {
    return dryRun.isGiven()
        ? performDryRun(console, request)
        : change(console, request, wait, null);
  }

  private ExitCode changeChecksums(Console console) throws IOException, InterruptedException {
    if (Stream.of(members, size, bitmap, bitmapChunk, nodes, logicalBlock)
            .anyMatch(Objects::nonNull)
        || assumeClean) {
      throw usage(
          "%s cannot be combined with other changes; use a separate command",
          checksums == null ? "--verify-reads" : "--checksums");
    }
    if (checksums == Switch.off && verifyReads != null) {
      throw usage("--checksums off and --verify-reads contradict each other");
    }
    var change =
        new NodeRequest.ChangeChecksums(
            array(),
            Optional.ofNullable(checksums).map(Switch.on::equals),
            Optional.ofNullable(verifyReads).map(typed -> typed.reads));
    if (dryRun.isGiven()) {
      return performDryRun(console, change);
    }
    ArrayDetail array = send(console, change);
    if (wait && checksums == Switch.on) {
      array = await(console, NodeRequest.Wait.Until.CHECKSUMS);
    }
    return ArrayStatusFormatter.printOutcome(
        console, array, after -> "checksums: " + ArrayStatusFormatter.checksums(after));
  }

  private ExitCode changeSectorSize(Console console, int bytes)
      throws IOException, InterruptedException {
    if (Stream.of(members, size, bitmap, bitmapChunk, nodes, logicalBlock, checksums, verifyReads)
            .anyMatch(Objects::nonNull)
        || assumeClean) {
      throw usage("--sector-size cannot be combined with other changes");
    }
    if (bytes == 0 || !Superblock.isLogicalBlockSize(bytes)) {
      throw usage("--sector-size must be 512, 1024, 2048 or 4096, not %d", bytes);
    }
    return change(console, new NodeRequest.ChangeSectorSize(array(), bytes));
  }

  private ExitCode changeLogicalBlocks(Console console) throws IOException, InterruptedException {
    if (members != null || size != null || bitmap != null) {
      throw usage(
          "--logical-block-size cannot be combined with other changes; use a separate command");
    }
    int bytes = parseArgument(() -> CreateCommand.checkLogicalBlock(logicalBlock));
    reportIgnored(console, "--logical-block-size", "--nodes", "--bitmap-chunk", "--assume-clean");
    return change(console, new NodeRequest.ChangeLogicalBlocks(array(), bytes));
  }

  private ExitCode changeBitmap(Console console) throws IOException, InterruptedException {
    if (members != null || size != null) {
      throw usage("--bitmap cannot be combined with --members or --size; use a separate command");
    }
    if (bitmapChunk != null
        && (bitmap == CreateCommand.Bitmap.none || !CreateCommand.isValidChunkSize(bitmapChunk))) {
      throw usage(
          "--bitmap-chunk %s: a power of two from 4K to 2G is expected, and --bitmap"
              + " must not be none",
          bitmapChunk);
    }
    if (nodes != null && (bitmap != CreateCommand.Bitmap.clustered || nodes < 2 || nodes > 256)) {
      throw usage("--nodes %d: the value must be 2 to 256, and requires --bitmap clustered", nodes);
    }
    reportIgnored(console, "--bitmap", "--assume-clean");
    NodeRequest.ChangeBitmap change =
        new NodeRequest.ChangeBitmap(
            array(),
            bitmap.kind,
            bitmapChunk == null ? OptionalLong.empty() : OptionalLong.of(bitmapChunk.bytes()),
            nodes == null ? OptionalInt.empty() : OptionalInt.of(nodes),
            force);
    return change(console, change);
  }

  /**
   * Prints a note for each option that has no effect on the requested change. Such options are
   * still accepted, because existing scripts might pass them.
   */
  private void reportIgnored(Console console, String change, String... options) {
    for (String option : options) {
      if (command.commandLine().getParseResult().hasMatchedOption(option)) {
        console.note("%s has no effect with %s and is ignored", option, change);
      }
    }
  }
}
