package io.mirrorctl.attach;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.versions.HostServices;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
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

  /** Reloads the attachments of one supervisor, as {@link #reloadAll} does. */
  public static void reload(Supervisor supervisor, Env env)
      throws IOException, InterruptedException {
    if (supervisor.isService()) {
      new AttachmentServiceClient(env).reload();
      return;
    }
    Optional<ProcessHandle> process =
        AttachmentStateRecord.find(supervisor.arrays().getFirst())
            .flatMap(AttachmentStateRecord::supervisorProcess);
    if (process.isPresent()) {
      signal(process.get());
    }
  }

  /**
   * Reloads every attachment that is being served. Nothing is unmounted. A supervisor with a single
   * array completes its reload in the background.
   *
   * @throws IOException if the attach service keeps its previous worker, or if a supervisor runs
   *     release 0.5 or older, which may take the signal as a request to detach
   */
  public static void reloadAll(Env env) throws IOException, InterruptedException {
    List<String> refused = new ArrayList<>();
    boolean usesService = false;
    for (AttachmentStateRecord attachment : AttachmentStateRecord.all()) {
      Optional<ProcessHandle> supervisor = attachment.supervisorProcess();
      if (supervisor.isEmpty()) {
        usesService |= attachment.isServed();
      } else if (HostServices.runsUnsupportedRelease(supervisor.get().pid())) {
        refused.add(attachment.name());
      } else {
        signal(supervisor.get());
      }
    }
    if (usesService) {
      new AttachmentServiceClient(env).reload();
    }
    if (!refused.isEmpty()) {
      throw new IOException(
          "release 0.5 or older has attached %s; detach these arrays, and attach them again"
              .formatted(String.join(", ", refused)));
    }
  }

  private static void signal(ProcessHandle supervisor) throws IOException {
    ExternalProgramRunner.run("sh", "-c", "kill -s HUP " + supervisor.pid());
  }
}
