package io.mirrorctl.attach.worker;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import java.io.File;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The entry point of the worker process. The worker exits on any unexpected error, including a lack
 * of memory. No request is lost, because the supervisor then starts a new worker.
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
    try (var supervisor =
        new SupervisorWorkerChannel(SocketChannel.open(UnixDomainSocketAddress.of(socket)))) {
      try {
        serve(supervisor, Env.system());
        Runtime.getRuntime().halt(0);
      } catch (IOException e) {
        supervisor.send(SupervisorWorkerChannel.Type.UNABLE, String.valueOf(e.getMessage()));
      }
    } catch (IOException e) {
      System.err.println("mirrorctl: the worker cannot reach its attachment: " + e.getMessage());
    }
    Runtime.getRuntime().halt(1);
  }

  private static void serve(SupervisorWorkerChannel supervisor, Env env) throws IOException {
    WorkerConfig config = WorkerConfig.decode(supervisor.receive().text());
    RequestLog log = RequestLog.open(config.log());
    try (SocketChannel trial = SocketChannel.open(StandardProtocolFamily.UNIX)) {
      // An unsuitable Java runtime must fail here, before this worker takes over the device.
      NativeFileDescriptor _ = NativeFileDescriptor.of(trial);
    }
    supervisor.send(SupervisorWorkerChannel.Type.ALIVE, "");
    supervisor.send(
        SupervisorWorkerChannel.Type.READY, String.join("\n", requiredFiles(config.tls())));
    SupervisorWorkerChannel.Message message = supervisor.receive();
    if (message.type() == SupervisorWorkerChannel.Type.SERVE) {
      var loop = new AttachWorkerEventLoop(config, log, supervisor, env);
      env.io().execute(() -> receiveCommands(supervisor, loop));
      loop.run(Integer.parseInt(message.text()));
    }
  }

  private static List<String> requiredFiles(NbdClientTls tls) throws IOException {
    // This lookup opens every jar, so that an upgrade cannot remove a jar that the worker needs
    // later.
    long _ = AttachWorkerMain.class.getClassLoader().resources("no such resource").count();
    List<String> files =
        new ArrayList<>(List.of(System.getProperty("java.class.path").split(":", -1)));
    files.add(System.getProperty("java.home"));
    Stream.of(tls.authorities(), tls.certificate(), tls.key())
        .flatMap(Optional::stream)
        .forEach(file -> files.add(file.toString()));
    for (int i = 0; i < files.size(); i++) {
      files.set(i, new File(files.get(i)).getCanonicalPath());
    }
    return files;
  }

  private static void receiveCommands(
      SupervisorWorkerChannel supervisor, AttachWorkerEventLoop loop) {
    try {
      while (true) {
        switch (supervisor.receive().type()) {
          case STOP -> loop.stop();
          case DETACH -> loop.detach();
          case PING -> loop.ping();
          default -> {}
        }
      }
    } catch (IOException e) {
      loop.stop(); // The supervisor has exited. The device fails when this process exits too.
    }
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
