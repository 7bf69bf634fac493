package io.mirrorctl.cli.command;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArrayNames;
import io.mirrorctl.node.daemon.ControlSocket;
import io.mirrorctl.node.daemon.NodeClient;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Option;

/** A command that asks a node. */
abstract class NodeSubcommand extends Subcommand {
  @Option(
      names = "--socket",
      paramLabel = "PATH",
      description = "Control socket of the node; else $MIRRORCTL_SOCKET, else the default one.")
  private Optional<Path> socket;

  /** The node. */
  final NodeClient node() {
    return new NodeClient(
        socket.map(path -> path.toAbsolutePath().normalize()).orElseGet(ControlSocket::ofNode));
  }

  /** Asks the node, and shows the user why if that takes long. */
  final <A> A ask(Console console, NodeRequest<A> request)
      throws IOException, InterruptedException {
    NodeClient node = node();
    try (var _ = WaitingNotes.with(console, node)) {
      return node.ask(request);
    }
  }

  /** What the node answers; empty if it is of a release that does not know the request. */
  final <A> Optional<A> askIfKnown(NodeRequest<A> request)
      throws IOException, InterruptedException {
    try {
      return Optional.of(node().ask(request));
    } catch (CommandException e) {
      if (e.code() != ExitCode.USAGE) {
        throw e;
      }
      return Optional.empty();
    }
  }

  /** The iSCSI targets of the node. */
  final List<TargetStatus> targets() throws IOException, InterruptedException {
    return askIfKnown(new NodeRequest.Targets()).orElse(List.of());
  }

  /** An array's name from the command line. */
  final String array(String typed) {
    try {
      return ArrayNames.check(typed);
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
  }

  /**
   * The disk as the array names it: kernel logs and directories by id have other paths to the same
   * one. What is no disk of the array keeps the name that was typed.
   */
  final String disk(Console console, String array, String typed)
      throws IOException, InterruptedException {
    return disks(console, array, List.of(typed)).getFirst();
  }

  /** The same for several disks, in their order. */
  final List<String> disks(Console console, String array, List<String> typed)
      throws IOException, InterruptedException {
    List<String> names = typed.stream().map(this::disk).toList();
    List<String> own =
        ask(console, new NodeRequest.Detail(array)).members().stream()
            .map(ArrayDetail.Member::path)
            .toList();
    return names.stream().map(name -> asIn(own, name)).toList();
  }

  private static String asIn(List<String> own, String name) {
    return own.contains(name)
        ? name
        : own.stream().filter(disk -> isSameDisk(disk, name)).findFirst().orElse(name);
  }

  /** Says what a change would do, or fails as it would. */
  final void tryOnly(Console console, NodeRequest<?> request)
      throws IOException, InterruptedException {
    NodeReports.wouldBe(console, ask(console, new NodeRequest.DryRun(request)).text());
  }

  /**
   * Asks for a change, waits until nothing is left to be copied if asked to, and says how it is.
   */
  final void change(Console console, NodeRequest<ArrayDetail> request, String array, boolean wait)
      throws IOException, InterruptedException {
    change(console, request, array, wait, null);
  }

  /**
   * The same.
   *
   * @param deed says for people what was done, or null where that shows
   */
  final void change(
      Console console,
      NodeRequest<ArrayDetail> request,
      String array,
      boolean wait,
      @Nullable Function<ArrayDetail, String> deed)
      throws IOException, InterruptedException {
    if (!wait) {
      change(console, request, deed);
      return;
    }
    ArrayDetail before = ask(console, new NodeRequest.Detail(array));
    ArrayDetail _ = ask(console, request);
    ArrayDetail after =
        Waiting.await(
            console,
            node(),
            new NodeRequest.Wait(array, NodeRequest.Wait.Until.IDLE, OptionalLong.empty()));
    tell(console, after, deed);
    checkWhole(before, after);
  }

  /** Fails if a disk was filled but for what no disk could read. */
  private static void checkWhole(ArrayDetail before, ArrayDetail after) throws CommandException {
    for (ArrayDetail.Member member : after.members()) {
      boolean wasInSync =
          before.members().stream()
              .anyMatch(was -> was.path().equals(member.path()) && was.state().equals("in-sync"));
      if (!wasInSync && member.state().equals("in-sync") && member.badBytes() > 0) {
        throw new CommandException(
            ExitCode.FAILED,
            "%s lacks %s that no disk could read; mirrorctl examine %s shows where. Restore what lies there from a backup: writing over it mends it"
                .formatted(
                    member.path(), ByteSize.text(member.badBytes()), ShellWord.of(member.path())));
      }
    }
  }

  /** Asks for a change and says how the array is then. */
  final void change(Console console, NodeRequest<ArrayDetail> request)
      throws IOException, InterruptedException {
    change(console, request, null);
  }

  /** The same, with what was done in words. */
  final void change(
      Console console,
      NodeRequest<ArrayDetail> request,
      @Nullable Function<ArrayDetail, String> deed)
      throws IOException, InterruptedException {
    tell(console, ask(console, request), deed);
  }

  /** Says what was done, and how the array is now. */
  static void tell(
      Console console, ArrayDetail array, @Nullable Function<ArrayDetail, String> deed) {
    if (deed != null && console.isForPeople()) {
      console.print(Report.builder().line(deed.apply(array)).build());
    }
    NodeReports.outcome(console, array);
  }
}
