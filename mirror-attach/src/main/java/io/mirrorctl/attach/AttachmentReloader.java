package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Makes the attachments of this host switch to workers of the installed version. */
public final class AttachmentReloader {
  /**
   * A running supervisor.
   *
   * @param isService whether it is the supervisor of the attach service
   * @param arrays the arrays that it holds
   * @param reloadFailure the reason why its last reload has failed, if it has
   */
  public record Supervisor(
      long pid, boolean isService, List<String> arrays, Optional<String> reloadFailure) {}

  private AttachmentReloader() {}

  /** Returns the supervisors that hold this host's attachments. */
  public static List<Supervisor> supervisors() throws IOException {
    Map<Long, List<AttachmentStateRecord>> held = new LinkedHashMap<>();
    for (AttachmentStateRecord attachment : AttachmentStateRecord.all()) {
      attachment
          .supervisorProcess()
          .or(attachment::serviceProcess)
          .ifPresent(process ->
              held.computeIfAbsent(process.pid(), _ -> new ArrayList<>()).add(attachment));
    }
    List<Supervisor> supervisors = new ArrayList<>();
    held.forEach((pid, attachments) ->
        supervisors.add(
            new Supervisor(
                pid,
                attachments.getFirst().service().isPresent(),
                attachments.stream().map(AttachmentStateRecord::name).toList(),
                attachments.stream()
                    .filter(one -> one.reported() == AttachmentStatus.State.RELOAD_FAILED)
                    .map(AttachmentStateRecord::reason)
                    .findFirst())));
    return supervisors;
  }

  /**
   * Reloads the attachments of one supervisor, as {@link #reloadAll} does.
   *
   * @return false if the supervisor has no worker, and was therefore left alone
   */
  public static boolean reload(Supervisor supervisor, Env env)
      throws IOException, InterruptedException {
    if (supervisor.isService()) {
      new AttachmentServiceClient(env).reload();
      return true;
    }
    Optional<ProcessHandle> process =
        AttachmentStateRecord.find(supervisor.arrays().getFirst())
            .flatMap(AttachmentStateRecord::supervisorProcess);
    return process.isPresent() && signal(process.get());
  }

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
      } else if (!signal(supervisor.get())) {
        unable.add(attachment.name());
      }
    }
    if (usesService) {
      new AttachmentServiceClient(env).reload();
    }
    return unable;
  }

  private static boolean signal(ProcessHandle supervisor) throws IOException {
    if (supervisor.children().noneMatch(AttachmentReloader::isWorker)) {
      return false;
    }
    ExternalProgramRunner.run("sh", "-c", "kill -s HUP " + supervisor.pid());
    return true;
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
