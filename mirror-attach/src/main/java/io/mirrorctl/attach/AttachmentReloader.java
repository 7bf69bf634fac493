package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** Makes the attachments of this host switch to workers of the installed version. */
public final class AttachmentReloader {
  private AttachmentReloader() {}

  /**
   * Reloads every attachment that is being served. Nothing is unmounted. A supervisor with a single
   * array completes its reload in the background.
   *
   * @return the arrays whose supervisor has no worker, as in earlier releases; such a supervisor
   *     would treat the signal as a request to detach
   * @throws IOException if the attach service keeps its previous worker
   */
  public static List<String> reloadAll(Env env) throws IOException, InterruptedException {
    List<String> unable = new ArrayList<>();
    boolean usesService = false;
    for (AttachmentStateRecord attachment : AttachmentStateRecord.all()) {
      Optional<ProcessHandle> supervisor = attachment.supervisorProcess();
      if (supervisor.isEmpty()) {
        usesService |= attachment.isServed();
      } else if (supervisor.get().children().anyMatch(AttachmentReloader::isWorker)) {
        ExternalProgramRunner.run("sh", "-c", "kill -s HUP " + supervisor.get().pid());
      } else {
        unable.add(attachment.name());
      }
    }
    if (usesService) {
      new AttachmentServiceClient(env).reload();
    }
    return unable;
  }

  private static boolean isWorker(ProcessHandle process) {
    try {
      // Java truncates a long command line.
      return Files.readString(Path.of("/proc", Long.toString(process.pid()), "cmdline"), ISO_8859_1)
          .contains("\0" + AttachWorkerMain.COMMAND + "\0");
    } catch (IOException e) {
      return false; // The process has exited.
    }
  }
}
