package io.mirrorctl.cli.attach;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.control.CommandWork;
import java.io.IOException;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code move} command, which hands an array with failover over to a standby. */
@Command(
    name = "move",
    description = {
      "Move an array and its services to another host.",
      "The array must have been attached with --failover. The destination is checked before"
          + " anything stops, and the command waits until the services run there. Interrupting"
          + " the command does not cancel the move."
    })
public final class MoveCommand extends NodeSubcommand {
  @Parameters(paramLabel = "NAME", description = "The array.")
  private String name;

  @Option(
      names = "--to",
      paramLabel = "HOST",
      description = "The destination. Default: any standby.")
  private Optional<String> destination;

  @Option(
      names = "--force",
      description =
          "Kill the programs that keep the array busy. Without this option, they make the"
              + " move fail, and the services start again where they were.")
  private boolean force;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    Env env = Env.system();
    try (var cluster = FailoverCluster.open(array(name), node(), env)) {
      long id = env.random().nextLong(1, Long.MAX_VALUE);
      work()
          .begin(
              new CommandWork(
                  CommandWork.Kind.RECORDED, "the move of " + name, "failover " + name));
      FailoverRecord requested =
          cluster.run(new FailoverRequest.Move(cluster.uuid(), id, destination, force));
      work().accept();
      String from = requested.holder().map(Holder::host).orElse("");
      String to = requested.move().map(FailoverRecord.Move::to).or(() -> destination).orElse("");
      console.note("%s: moving from %s to %s", name, from, to);
      var now = new FailoverView(requested, false);
      while (!hasArrived(requested.term(), id, to, now)) {
        now = cluster.poll();
      }
      console.print(
          CommandOutputReport.builder()
              .data("name", name)
              .data("from", from)
              .data("to", to)
              .line("%s: moved from %s to %s".formatted(name, from, to))
              .build());
    } catch (CommandException e) {
      throw e;
    } catch (IOException e) {
      throw work().onContactLost(e);
    }
    return ExitCode.DONE;
  }

  /**
   * Returns whether the services run on the destination.
   *
   * @param term the term in which the move was requested
   * @throws CommandException if the move has ended in any other way
   */
  static boolean hasArrived(long term, long id, String to, FailoverView view)
      throws CommandException {
    FailoverRecord now = view.record();
    Optional<FailoverRecord.FailedMove> refused = now.failedMove().filter(move -> move.id() == id);
    if (refused.isPresent()) {
      throw failed(now, refused.get().reason());
    }
    if (now.term() <= term && now.lastMove().filter(move -> move.move() == id).isEmpty()) {
      if (now.move().filter(move -> move.id() == id).isEmpty()) {
        throw failed(now, "%s did not take the array in time".formatted(to));
      }
      return false;
    }
    Optional<Holder> holder = now.holder().filter(one -> one.host().equals(to));
    if (holder.isPresent() && view.holderSilent()) {
      throw failed(now, "%s has taken the array, but no longer responds".formatted(to));
    }
    if (holder.filter(Holder::running).isPresent()) {
      for (InactiveUnit unit : holder.get().inactive()) {
        if (unit.state() != InactiveUnit.State.EXITED) {
          throw new CommandException(
              ExitCode.FAILED,
              "%s has moved to %s, but %s; see mirrorctl status"
                  .formatted(now.name(), to, unit.describe()));
        }
      }
      return true;
    }
    Optional<FailoverRecord.Failure> failure =
        now.candidate(to).filter(Candidate::abstains).flatMap(Candidate::failure);
    if (failure.isPresent()) {
      throw failed(now, "on %s, %s".formatted(to, failure.get().reason()));
    }
    if (holder.isEmpty()) {
      throw failed(now, "%s has not kept the array".formatted(to));
    }
    return false;
  }

  private static CommandException failed(FailoverRecord now, String reason) {
    return new CommandException(
        ExitCode.FAILED,
        "%s. The move has therefore failed; to see where %s is now, run mirrorctl status"
            .formatted(reason, now.name()));
  }
}
