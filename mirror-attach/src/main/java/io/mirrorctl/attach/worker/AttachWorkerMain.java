package io.mirrorctl.attach.worker;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.versions.HostServices;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;

/**
 * The entry point of the worker process. An exception ends only the {@link DeviceSession} in which
 * it occurs, but the process exits on an {@link Error}, including a lack of memory. No request is
 * lost, because the supervisor then starts a new worker.
 */
public final class AttachWorkerMain {
  /**
   * The name of the internal subcommand that runs a worker. The subcommand's argument is the path
   * of the supervisor's socket.
   */
  public static final String COMMAND = "attach-worker";

  /**
   * The JVM options of a worker. The launcher script uses the same options. A connection with TLS
   * has about 1 MiB of direct buffers, which the size of the heap would otherwise limit.
   */
  public static final ImmutableList<String> JAVA_OPTIONS =
      ImmutableList.of(
          "--add-exports=java.base/sun.nio.ch=ALL-UNNAMED",
          "-XX:+ExitOnOutOfMemoryError",
          "-XX:-UsePerfData",
          "-XX:MaxDirectMemorySize=512m");

  private static final int SIGHUP = 1;
  private static final int SIGINT = 2;
  private static final int SIGTERM = 15;
  private static final int SIG_IGN = 1;

  private AttachWorkerMain() {}

  /** Runs the worker and then exits the process. */
  public static void run(Path socket) {
    Thread.setDefaultUncaughtExceptionHandler((_, error) -> crash(error));
    // Ignore these signals. They may be sent to a whole login session, but the supervisor still
    // needs the worker in order to unmount.
    for (int signal : new int[] {SIGHUP, SIGINT, SIGTERM}) {
      int _ = LibcFunction.SIGNAL.call(signal, SIG_IGN, 0);
    }
    try (var supervisor = new SupervisorWorkerChannel(UnixSocket.connect(socket))) {
      try {
        serve(supervisor, Env.system());
        Runtime.getRuntime().halt(0);
      } catch (IOException e) {
        supervisor.send(SupervisorWorkerChannel.Type.UNABLE, String.valueOf(e.getMessage()));
      }
    } catch (IOException e) {
      System.err.println("mirrorctl: the worker cannot reach its supervisor: " + e.getMessage());
    }
    Runtime.getRuntime().halt(1);
  }

  /** Serves devices until the supervisor stops this worker or exits. */
  private static void serve(SupervisorWorkerChannel supervisor, Env env) throws IOException {
    try (SocketChannel trial = SocketChannel.open(StandardProtocolFamily.UNIX)) {
      // An unsuitable Java runtime must fail here, before this worker takes over a device.
      NativeFileDescriptor _ = NativeFileDescriptor.of(trial);
    }
    // This lookup opens every jar, so that an upgrade cannot remove a jar that the worker needs
    // later.
    long _ = AttachWorkerMain.class.getClassLoader().resources("no such resource").count();
    // A supervisor of release 0.5 sends the same messages as one of 0.6.
    if (supervisor.receive().type() != SupervisorWorkerChannel.Type.SHARE
        || ProcessHandle.current()
            .parent()
            .filter(parent -> HostServices.runsUnsupportedRelease(parent.pid()))
            .isPresent()) {
      throw new IOException(
          "the supervisor of this attachment runs release 0.5 or older, which the installed release does not support; install release 0.6 again, detach the array, and then upgrade");
    }
    new DeviceSessions(supervisor, AttachWorkerMain::crash, env).run();
  }

  private static void crash(Throwable error) {
    try {
      System.getLogger(AttachWorkerMain.class.getName())
          .log(System.Logger.Level.ERROR, "the worker has failed", error);
    } finally {
      Runtime.getRuntime().halt(1);
    }
  }
}
