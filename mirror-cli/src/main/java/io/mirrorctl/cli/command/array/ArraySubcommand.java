package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeProgress;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Parameters;

/** A command that asks a node for something about one array. */
abstract class ArraySubcommand extends NodeSubcommand {
  @Parameters(index = "0", paramLabel = "NAME", description = "The name of the array.")
  private String name;

  /** The array's name. */
  final String array() {
    return array(name);
  }

  /**
   * Disks as the array names them: kernel logs and directories by id have other paths to the same
   * one. What is no disk of the array keeps the name that was typed.
   */
  final List<String> asInArray(Console console, String... typed)
      throws IOException, InterruptedException {
    var detail = new NodeRequest.Detail(array());
    List<String> names = disks(List.of(typed));
    List<String> own =
        ask(console, detail).members().stream().map(ArrayDetail.Member::path).toList();
    return names.stream().map(name -> asIn(own, name)).toList();
  }

  private static String asIn(List<String> own, String name) {
    return own.contains(name)
        ? name
        : own.stream().filter(disk -> isSameDisk(disk, name)).findFirst().orElse(name);
  }

  /** Asks, and shows the progress of what the node copies or compares meanwhile. */
  final <T> T follow(Console console, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return NodeProgress.follow(console.progress(Env.system()), node(), request);
  }

  /** Waits without a limit, and returns how the array is then. */
  final ArrayDetail await(Console console, NodeRequest.Wait.Until until)
      throws IOException, InterruptedException {
    return follow(console, new NodeRequest.Wait(array(), until, OptionalLong.empty()));
  }

  /**
   * Asks for a change, and prints how the array is then.
   *
   * @param wait whether to return only when nothing is left to be copied
   * @param deed says for people what was done; null where the array's state shows it
   */
  final ExitCode change(
      Console console,
      NodeRequest<ArrayDetail> request,
      boolean wait,
      @Nullable Function<ArrayDetail, String> deed)
      throws IOException, InterruptedException {
    if (!wait) {
      return ArrayReport.outcome(console, ask(console, request), deed);
    }
    ArrayDetail before = ask(console, new NodeRequest.Detail(array()));
    ArrayDetail _ = ask(console, request);
    ArrayDetail after = await(console, NodeRequest.Wait.Until.IDLE);
    ExitCode done = ArrayReport.outcome(console, after, deed);
    checkWhole(before, after);
    if (after.checksums().isPresent() && !rebuilt(before, after).isEmpty()) {
      checkUndamaged();
    }
    return done;
  }

  private static List<ArrayDetail.Member> rebuilt(ArrayDetail before, ArrayDetail after) {
    return after.members().stream()
        .filter(member -> member.state().equals("in-sync"))
        .filter(member ->
            before.members().stream()
                .noneMatch(
                    was -> was.path().equals(member.path()) && was.state().equals("in-sync")))
        .toList();
  }

  private void checkUndamaged() throws IOException, InterruptedException {
    long damaged =
        askIfKnown(new NodeRequest.Damage(array(), false))
            .orElse(DamageReport.EMPTY)
            .bytes(DamageReport.Kind.DAMAGED);
    if (damaged > 0) {
      throw new CommandException(
          ExitCode.FAILED,
          "the rebuild is complete, but %s did not match the checksums on any disk; mirrorctl check %s --mend repairs what it can and lists the remaining sectors"
              .formatted(ByteSize.text(damaged), array()));
    }
  }

  /** Fails if a disk was filled but for what no disk could read. */
  private static void checkWhole(ArrayDetail before, ArrayDetail after) throws CommandException {
    for (ArrayDetail.Member member : rebuilt(before, after)) {
      if (member.badBytes() > 0) {
        throw new CommandException(
            ExitCode.FAILED,
            ("%s lacks %s that no disk could read; mirrorctl examine %s lists the sectors."
                    + " Restore the affected data from a backup; overwriting the sectors repairs them")
                .formatted(
                    member.path(), ByteSize.text(member.badBytes()), ShellWord.of(member.path())));
      }
    }
  }
}
