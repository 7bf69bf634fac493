package io.mirrorctl.attach.failover;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** Runs a health command. Any host can set it, so it gets no privileges, and its output is cut. */
record HealthCommand(Env env) implements HealthCheck.Runner {
  @Override
  public CompletableFuture<Optional<String>> start(Health health) throws IOException {
    Process process = ExternalProgramRunner.builder(command(health)).start();
    process.getOutputStream().close();
    CompletableFuture<Optional<String>> result =
        Await.start(env::ioWhenPossible, () -> errorOf(process));
    BackgroundTasks.onCompletion(
        result,
        (_, _) -> {
          process.descendants().forEach(ProcessHandle::destroyForcibly);
          process.destroyForcibly();
        });
    return result;
  }

  private static Optional<String> errorOf(Process process) throws IOException {
    String output = new String(process.getInputStream().readAllBytes(), UTF_8).strip();
    int status = process.onExit().join().exitValue();
    return Optional.of(output.isEmpty() ? "exit status " + status : output)
        .filter(_ -> status != 0);
  }

  /** The supervisor is exempt from the OOM killer, and the command would inherit that. */
  private static List<String> command(Health health) {
    return List.of(
        "timeout",
        "--signal=KILL",
        health.timeout().toSeconds() + "s",
        "choom",
        "-n",
        "1000",
        "--",
        "setpriv",
        "--reuid=65534",
        "--regid=65534",
        "--clear-groups",
        "--no-new-privs",
        "--reset-env",
        "/bin/bash",
        "-c",
        "set -o pipefail; /bin/sh -c \"$0\" 2>&1 | tail -c 300",
        health.command());
  }
}
