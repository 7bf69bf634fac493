package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.SyncProgressDisplay;
import io.mirrorctl.cli.command.base.WaitReasonPrinter;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.DiskChange;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ShortDiskNames;
import io.mirrorctl.node.daemon.VolumeChange;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** The base class of commands that send a node a request about one array. */
abstract class ArrayRequestSubcommand extends NodeSubcommand {
  /** The words that select all faulty members, as in mdadm. */
  static final Set<String> FAULTY_WORDS = Set.of("failed", "faulty");

  private static final String NOT_A_MEMBER =
      "the new file has not become a member; see mirrorctl status";

  /** Returns the name of the array. */
  abstract String array();

  /**
   * Returns the names under which the array knows the given disks. The user may have typed another
   * path for the same disk, such as one from the kernel log or a by-id directory. For a disk that
   * is not in the array, the typed name is returned unchanged. For a volume, a pool stands for the
   * member in that pool.
   */
  final List<String> resolveMemberNames(Console console, String... typed)
      throws IOException, InterruptedException {
    var detail = new NodeRequest.Detail(array());
    List<String> names = new ArrayList<>();
    for (String disk : typed) {
      Optional<String> pool = poolArgument(disk);
      names.add(
          pool.isPresent()
              ? send(console, new NodeRequest.Locate(Optional.of(array()), pool.get()))
              : disk(disk));
    }
    List<String> memberPaths =
        send(console, detail).members().stream().map(ArrayDetail.Member::path).toList();
    return names.stream().map(name -> resolveMemberName(memberPaths, name)).toList();
  }

  /**
   * Returns the pool that an argument names. For a volume, every name that is not a path or a URL
   * is passed on as a pool, so that the node reports a wrong one.
   */
  final Optional<String> poolArgument(String typed) throws IOException, InterruptedException {
    if (!PoolArguments.mayBePool(typed) || FAULTY_WORDS.contains(typed)) {
      return Optional.empty();
    }
    PoolArguments pools = PoolArguments.query(node());
    return pools.isVolume(array()) ? Optional.of(typed) : pools.pool(typed);
  }

  /** Requests a change that gives a volume a new file, and prints the resulting state. */
  final ExitCode addFile(
      Console console, VolumeChange<ArrayDetail> request, boolean wait, DryRunOption dryRun)
      throws IOException, InterruptedException {
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    List<String> before =
        send(console, new NodeRequest.Detail(array())).members().stream()
            .map(ArrayDetail.Member::path)
            .toList();
    return change(
        console,
        request,
        wait,
        array ->
            array.members().stream()
                .map(ArrayDetail.Member::path)
                .filter(disk -> !before.contains(disk))
                .map(disk -> DiskChange.given(array, disk).sentence())
                .findFirst()
                .orElse(NOT_A_MEMBER));
  }

  private static String resolveMemberName(List<String> memberPaths, String name) {
    return memberPaths.contains(name)
        ? name
        : memberPaths.stream().filter(disk -> isSameDisk(disk, name)).findFirst().orElse(name);
  }

  /**
   * Sends the request and waits for the response. During the wait, this method shows the progress
   * of the resync, rebuild or check.
   */
  final <T> T sendWithProgress(Console console, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return SyncProgressDisplay.follow(console.progress(Env.system()), node(), request);
  }

  /**
   * Waits, without a timeout, until the array meets the given condition, and then returns the
   * array's state.
   */
  final ArrayDetail await(Console console, NodeRequest.Wait.Until until)
      throws IOException, InterruptedException {
    return sendWithProgress(console, new NodeRequest.Wait(array(), until, OptionalLong.empty()));
  }

  /**
   * Requests a change and prints the resulting state of the array.
   *
   * @param wait whether to wait until no data remains to be copied
   * @param describeChange returns a human-readable description of what was done; null if the
   *     array's state already shows the change
   */
  final ExitCode change(
      Console console,
      NodeRequest<ArrayDetail> request,
      boolean wait,
      @Nullable Function<ArrayDetail, String> describeChange)
      throws IOException, InterruptedException {
    // The change may take a member out of the volume's record.
    ShortDiskNames earlier = describeChange == null ? ShortDiskNames.NONE : memberNames();
    if (!wait) {
      return printOutcome(console, apply(console, request), describeChange, earlier);
    }
    ArrayDetail before = send(console, new NodeRequest.Detail(array()));
    ArrayDetail _ = apply(console, request);
    ArrayDetail after = await(console, NodeRequest.Wait.Until.IDLE);
    ExitCode exitCode = printOutcome(console, after, describeChange, earlier);
    checkNoBadBlocks(before, after);
    if (after.checksums().isPresent() && !rebuiltMembers(before, after).isEmpty()) {
      checkUndamaged();
    }
    return exitCode;
  }

  /**
   * Starts a replacement, waits until the node has removed the old disk, and prints the resulting
   * state.
   *
   * @param newDisk finds the new disk in the response to {@code start}
   */
  final ExitCode replaceAndRemove(
      Console console,
      NodeRequest<ArrayDetail> start,
      String oldDisk,
      Function<ArrayDetail, Optional<String>> newDisk)
      throws IOException, InterruptedException {
    ShortDiskNames earlier = memberNames();
    String added =
        newDisk
            .apply(apply(console, start))
            .orElseThrow(() -> new CommandException(ExitCode.FAILED, NOT_A_MEMBER));
    return printOutcome(
        console,
        sendWithProgress(console, new NodeRequest.FinishReplace(array(), oldDisk, added)),
        array ->
            DiskChange.given(array, added).sentence()
                + "; "
                + DiskChange.removed(array, oldDisk).sentence(),
        earlier);
  }

  private ExitCode printOutcome(
      Console console,
      ArrayDetail array,
      @Nullable Function<ArrayDetail, String> describeChange,
      ShortDiskNames earlier)
      throws IOException, InterruptedException {
    ShortDiskNames current = earlier.members().isEmpty() ? earlier : memberNames();
    return ArrayStatusFormatter.printOutcome(
        console,
        array,
        describeChange,
        text -> earlier.shorten(current.shorten(text)),
        finishChange(console, array));
  }

  /**
   * Runs after the node has changed the array, and returns what to print with the array's state.
   */
  CommandOutputReport finishChange(Console console, ArrayDetail array)
      throws IOException, InterruptedException {
    return CommandOutputReport.builder().build();
  }

  @Override
  protected final String withShortNames(String text) throws IOException, InterruptedException {
    return memberNames().shorten(text);
  }

  /** Returns the names of the pools that stand for the members of volumes. */
  private ShortDiskNames memberNames() throws IOException, InterruptedException {
    return ShortDiskNames.NONE.withMembersOf(PoolArguments.query(node()).overview());
  }

  /** Sends a change. A new disk may be the array's first one that Linux md could claim at boot. */
  private ArrayDetail apply(Console console, NodeRequest<ArrayDetail> request)
      throws IOException, InterruptedException {
    ArrayDetail detail;
    try (var _ = WaitReasonPrinter.start(console, node())) {
      detail = sendWithProgress(console, request);
    }
    var mdadm = MdadmAutoAssemblyExclusion.local(console);
    if ((request instanceof NodeRequest.Add || request instanceof NodeRequest.Replace)
        && mdadm.managesHost()
        && MdadmAutoAssemblyExclusion.hasBlockDevice(detail)
        && startsWithNode(detail.name())) {
      mdadm.excludeInBackground(MdUuid.parse(detail.uuid()));
    }
    return detail;
  }

  private static List<ArrayDetail.Member> rebuiltMembers(ArrayDetail before, ArrayDetail after) {
    return after.members().stream()
        .filter(member -> OfMember.IN_SYNC.matches(member.state()))
        .filter(member ->
            before.members().stream()
                .noneMatch(previous ->
                    previous.path().equals(member.path())
                        && OfMember.IN_SYNC.matches(previous.state())))
        .toList();
  }

  private boolean startsWithNode(String array) throws IOException, InterruptedException {
    AutostartNames names = node().call(new NodeRequest.Autostart());
    return names.configured().contains(array) || names.remembered().contains(array);
  }

  private void checkUndamaged() throws IOException, InterruptedException {
    long damaged =
        node().call(new NodeRequest.Damage(array(), false)).bytes(DamageReport.Kind.DAMAGED);
    if (damaged > 0) {
      throw new CommandException(
          ExitCode.FAILED,
          "the rebuild is complete, but %s of data is listed as damaged; run mirrorctl check %s --mend, which repairs it if a disk has an intact copy, and lists the remaining sectors"
              .formatted(ByteSize.format(damaged), array()));
    }
  }

  /**
   * Throws an exception if a rebuilt disk lacks sectors that could not be read from any other disk.
   */
  private static void checkNoBadBlocks(ArrayDetail before, ArrayDetail after)
      throws CommandException {
    for (ArrayDetail.Member member : rebuiltMembers(before, after)) {
      if (member.badBytes() > 0) {
        throw new CommandException(
            ExitCode.FAILED,
            ("%s is missing %s of data that could not be read from any other disk;"
                    + " mirrorctl examine %s lists the sectors. Restore the affected data from a"
                    + " backup; overwriting the sectors repairs them")
                .formatted(
                    member.path(),
                    ByteSize.format(member.badBytes()),
                    ShellQuoter.quote(member.path())));
      }
    }
  }
}
