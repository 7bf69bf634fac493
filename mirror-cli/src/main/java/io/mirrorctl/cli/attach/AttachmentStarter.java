package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.AttachmentCreator;
import io.mirrorctl.attach.AttachmentOwner;
import io.mirrorctl.attach.AttachmentProcessLauncher;
import io.mirrorctl.attach.AttachmentServiceClient;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.BlockDeviceAttachment;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.process.SystemdNotifier;
import java.io.IOException;
import java.util.function.Consumer;

/**
 * Starts an attachment in this host's attach service or, if that is not possible, in a supervisor
 * of its own.
 *
 * @param notes receives the reason for a wait
 */
record AttachmentStarter(Consumer<String> notes, Env env) {
  /**
   * The variable with which {@code mirrorctl-attach@.service} makes {@code attach --foreground}
   * hand the array over to the attach service. The unit then has the same command line for every
   * release.
   */
  private static final String HAND_OVER_VARIABLE = "MIRRORCTL_ATTACH_SERVICE";

  /** Returns the owner of an attachment that this process requests. */
  static AttachmentOwner owner(boolean foreground) {
    return foreground && "yes".equals(System.getenv(HAND_OVER_VARIABLE))
        ? AttachmentOwner.UNIT
        : AttachmentOwner.USER;
  }

  /** Attaches an array in another process, and returns when the device is ready. */
  void startInBackground(BlockDeviceAttachment.Request request)
      throws IOException, InterruptedException {
    if (AttachmentServiceClient.isAvailable()) {
      new AttachmentServiceClient(env).attach(request, notes);
    } else {
      AttachmentProcessLauncher.start(request, notes);
    }
  }

  /** Attaches an array and prints the ready line. Returns only if the attach service holds it. */
  void startInForeground(BlockDeviceAttachment.Request request, Console console)
      throws IOException, InterruptedException {
    if (request.owner() == AttachmentOwner.UNIT && AttachmentServiceClient.isAvailable()) {
      new AttachmentServiceClient(env).attach(request, notes);
      String line = readyLine(request, AttachmentStateRecord.find(request.array()).orElseThrow());
      console.out().println(TerminalTextEscaper.escape(line));
      console.out().flush();
      SystemdNotifier.ofEnvironment().notifyReady(line);
    } else {
      BlockDeviceAttachment attachment =
          AttachmentCreator.startAlone(
              request,
              created -> ServerLifecycle.onShutdown(() -> shutDown(created, console)),
              env);
      ServerLifecycle.serve(readyLine(request, attachment.record()), console);
    }
  }

  private static String readyLine(
      BlockDeviceAttachment.Request request, AttachmentStateRecord attached) {
    return "ready name=%s device=%s%s"
        .formatted(
            request.array(),
            attached.device().orElseThrow(),
            request.mountPoint().map(directory -> " at=" + directory).orElse(""));
  }

  private static void shutDown(BlockDeviceAttachment attachment, Console console) {
    attachment.announceDetach();
    var _ = ServerLifecycle.extendStopTimeout(attachment.newProgressCheck());
    // A closed attachment has failed, and the process then exits with the status of that failure.
    if (!attachment.isClosed()) {
      ServerLifecycle.closeAndExit(attachment, console);
    }
  }
}
