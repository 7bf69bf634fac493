package io.mirrorctl.cli.command.base;

import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.CommandWork;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.util.Optional;

/**
 * Follows the {@link CommandWork} of one command, so that the user learns whether it continues if a
 * signal ends the command, or if the command loses its node.
 *
 * <p>Threading: any thread.
 */
public final class WorkTracker implements NodeClient.Observer {
  /** The work whose request has not been answered. */
  private Optional<CommandWork> requested = Optional.empty();

  private Optional<CommandWork> accepted = Optional.empty();
  private boolean hasWaitFailed;
  private boolean isSignalled;

  WorkTracker() {}

  /**
   * Notes work that is about to be requested. Requests to the control socket are noted
   * automatically.
   *
   * @throws InterruptedException if it is too late to report the work, so that it must not begin
   */
  public synchronized void begin(CommandWork work) throws InterruptedException {
    if (isSignalled) {
      throw new InterruptedException();
    }
    requested = Optional.of(work);
  }

  /** Notes that the requested work has been accepted. */
  public synchronized void accept() {
    accepted = requested.filter(CommandWork::outlastsReply);
    requested = Optional.empty();
  }

  @Override
  public void onSending(NodeRequest<?> request) throws InterruptedException {
    Optional<CommandWork> work = CommandWork.of(request);
    if (work.isPresent()) {
      begin(work.get());
    }
  }

  @Override
  public synchronized void onReply(NodeRequest<?> request, boolean succeeded) {
    if (CommandWork.of(request).isEmpty()) {
      hasWaitFailed |= !succeeded && request instanceof NodeRequest.Wait;
    } else if (succeeded) {
      accept();
    } else {
      requested = Optional.empty(); // The node's error describes the work.
    }
  }

  /** Returns what to say about the work when a signal ends the command. */
  synchronized Optional<String> onSignal() {
    isSignalled = true;
    return requested
        .map(CommandWork::withoutCommand)
        .or(() -> accepted.map(work -> work.describe(WorkState.CONTINUES)));
  }

  /**
   * Returns the failure to report, which describes the work if the command has lost sight of it.
   */
  synchronized IOException onFailure(IOException failure) {
    return hasWaitFailed
            || failure instanceof NodeClient.NodeDisconnectedException
            || CommandFailure.of(failure).code() == ExitCode.NO_NODE
        ? onContactLost(failure)
        : failure;
  }

  /** Adds the state of the work to a failure that keeps the command from following it. */
  public synchronized IOException onContactLost(IOException failure) {
    return requested
        .<IOException>map(work -> work.explain(failure, WorkState.UNKNOWN))
        .or(() -> accepted.map(work -> work.explain(failure, WorkState.CONTINUES)))
        .orElse(failure);
  }
}
