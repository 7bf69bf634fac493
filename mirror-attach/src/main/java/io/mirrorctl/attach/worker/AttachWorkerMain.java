package io.mirrorctl.attach.worker;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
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

  /** The JVM options of a worker. The launcher script uses the same options. */
  public static final ImmutableList<String> JAVA_OPTIONS =
      ImmutableList.of(
          "--add-exports=java.base/sun.nio.ch=ALL-UNNAMED",
          "-XX:+ExitOnOutOfMemoryError",
          "-XX:-UsePerfData");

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
        Runtime.getRuntime().halt(serve(supervisor, Env.system()) ? 0 : 1);
      } catch (IOException e) {
        supervisor.send(SupervisorWorkerChannel.Type.UNABLE, String.valueOf(e.getMessage()));
      }
    } catch (IOException e) {
      System.err.println("mirrorctl: the worker cannot reach its supervisor: " + e.getMessage());
    }
    Runtime.getRuntime().halt(1);
  }

  /** Serves devices until the supervisor stops this worker or exits. Returns false on an error. */
  private static boolean serve(SupervisorWorkerChannel supervisor, Env env) throws IOException {
    try (SocketChannel trial = SocketChannel.open(StandardProtocolFamily.UNIX)) {
      // An unsuitable Java runtime must fail here, before this worker takes over a device.
      NativeFileDescriptor _ = NativeFileDescriptor.of(trial);
    }
    // This lookup opens every jar, so that an upgrade cannot remove a jar that the worker needs
    // later.
    long _ = AttachWorkerMain.class.getClassLoader().resources("no such resource").count();
    SupervisorWorkerChannel.Message first = supervisor.receive();
    if (first.type() == SupervisorWorkerChannel.Type.SHARE) {
      new DeviceSessions(supervisor, AttachWorkerMain::crash, env).run();
      return true;
    }
    // The supervisor is of an earlier release, and has passed its device on standard input.
    WorkerConfig config = WorkerConfig.decode(first.text());
    if (Files.notExists(config.log())) {
      throw new IOException("the request log %s is missing".formatted(config.log()));
    }
    var descriptors =
        DeviceDescriptors.of(
            NativeFileDescriptor.STANDARD_INPUT, NativeFileDescriptor.open(config.log()));
    return new DeviceSession(supervisor, descriptors, env).run(first);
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
