package io.mirrorctl.node.daemon.control;

import com.google.common.base.Throwables;
import io.mirrorctl.dlm.record.NotMemberException;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.util.Optional;
import java.util.concurrent.TimeoutException;

/**
 * The work that a command requests, and the sentences that say whether it continues when the
 * command ends early. A node adds them to its errors. The command prints them if it receives a
 * signal or loses its node.
 *
 * @param subject names the work, such as "the deletion of db"
 * @param watch the arguments of the mirrorctl command that shows the state of the work
 */
public record CommandWork(Kind kind, String subject, String watch) {
  private static final String STATUS = "status";
  private static final String GOES_ON = "Unless it is refused, %s continues without this command";
  private static final String IF_RECORDED =
      "It is not known whether %s was recorded; if it was, it continues automatically, and otherwise you can repeat the command";
  private static final String ALL_OR_NOTHING =
      "Depending on how far it has come, %s is either completed or undone automatically";
  private static final String STOPS =
      "Without this command, %s does not continue; repeat the command";
  private static final String REBUILD_ONLY =
      "The rebuild continues, but you may have to repeat the command for %s";

  /** How work depends on its command and on its node. */
  public enum Kind {
    /** Once it is recorded, any node finishes it. */
    RECORDED(GOES_ON, IF_RECORDED),
    /** Like {@link #RECORDED}, but the search for the new disk ends with the command. */
    NEW_DISK(
        "Unless it is refused or a node has not found the disk yet, %s continues without this command",
        IF_RECORDED),
    /** It needs its node until it is almost complete. */
    CREATION(GOES_ON, ALL_OR_NOTHING),
    /** Like {@link #CREATION}, but it also needs its command while data is copied. */
    COPY("Unless all data has been copied, %s is cancelled and leaves no volume", ALL_OR_NOTHING),
    /** It needs its command until it begins to write, and its node until the end. */
    ROLLBACK(
        "If it has begun to write, %s continues without this command, and otherwise it is cancelled",
        "Nothing resumes %s automatically, and the volume serves no client while it is incomplete"),
    /** It waits for a rebuild, which needs neither the command nor this node. */
    AFTER_REBUILD(REBUILD_ONLY, REBUILD_ONLY),
    /** It ends with its command. */
    FOREGROUND(STOPS, STOPS),
    /** It is one short step, which other steps of the command may follow. */
    STEP(
        "The node still executes %s, but any further steps require repeating the command",
        "It is not known whether %s took effect; if it did not, repeat the command");

    private final String withoutCommand;
    private final String withoutNode;

    Kind(String withoutCommand, String withoutNode) {
      this.withoutCommand = withoutCommand;
      this.withoutNode = withoutNode;
    }
  }

  /** Returns the work of a request, or empty if the request leaves none behind. */
  public static Optional<CommandWork> of(NodeRequest<?> request) {
    return switch (request) {
      case NodeRequest.Query<?> _,
          NodeRequest.Damage _,
          VolumeCopy.Export _,
          VolumeCopy.ExportChanges _ ->
          Optional.empty();
      case NodeRequest.Sync r when r.cancel() -> Optional.empty();
      case VolumeCopy.Attach _ -> Optional.empty();
      case NodeRequest.Grow r ->
          onArray(
              Kind.RECORDED,
              r.sizeBytes().isPresent() ? "the resize of " : "the change of ",
              r.array());
      case NodeRequest.ChangeChecksums r -> onArray(Kind.RECORDED, "the change of ", r.array());
      case NodeRequest.Add r -> onArray(Kind.NEW_DISK, "the addition to ", r.array());
      case NodeRequest.ReAdd r -> onArray(Kind.NEW_DISK, "the re-add to ", r.array());
      case NodeRequest.Replace r -> onArray(Kind.NEW_DISK, "the replacement in ", r.array());
      case NodeRequest.FinishReplace r ->
          onArray(Kind.AFTER_REBUILD, "the removal of the old member of ", r.array());
      case NodeRequest.Scrub r ->
          onArray(Kind.FOREGROUND, r.repair() ? "the repair of " : "the check of ", r.array());
      case NodeRequest.Repair r -> onArray(Kind.FOREGROUND, "the repair of ", r.array());
      case NodeRequest.Check r -> onArray(Kind.FOREGROUND, "the check of ", r.array());
      case NodeRequest.CheckSnapshots r ->
          inStatus(Kind.FOREGROUND, "the check of the snapshots of " + r.array());
      case NodeRequest.ConvertChecksums r ->
          onArray(Kind.FOREGROUND, "the conversion of ", r.array());
      case VolumeChange.AddMember r -> onArray(Kind.RECORDED, "the addition to ", r.array());
      case VolumeChange.ReplaceMember r -> onArray(Kind.RECORDED, "the replacement in ", r.array());
      case VolumeChange.Create r -> inStatus(Kind.CREATION, "the creation of " + r.array());
      case VolumeChange.Delete r -> inStatus(Kind.RECORDED, "the deletion of " + r.array());
      case VolumeChange.DeleteFile r -> inStatus(Kind.RECORDED, "the deletion of " + r.file());
      case VolumeChange.Drain r when !r.cancel() ->
          inStatus(Kind.RECORDED, "the move out of " + r.pool());
      case VolumeCopy.Clone r -> inStatus(Kind.COPY, "the creation of " + r.volume().name());
      case VolumeCopy.Import r -> inStatus(Kind.COPY, "the import of " + r.volume().name());
      case SnapshotChange.Create r ->
          onSnapshot(Kind.CREATION, "the snapshot ", r.array(), r.name());
      case SnapshotChange.Delete r ->
          onSnapshot(Kind.RECORDED, "the deletion of ", r.array(), r.name());
      case VolumeRollback.Check _, VolumeRollback.State _ -> Optional.empty();
      case VolumeRollback.Run r -> inStatus(Kind.ROLLBACK, "the rollback to " + r.snapshot());
      default -> inStatus(Kind.STEP, "the last request");
    };
  }

  private static Optional<CommandWork> inStatus(Kind kind, String subject) {
    return Optional.of(new CommandWork(kind, subject, STATUS));
  }

  private static Optional<CommandWork> onArray(Kind kind, String action, String array) {
    return Optional.of(new CommandWork(kind, action + array, "detail " + array));
  }

  private static Optional<CommandWork> onSnapshot(
      Kind kind, String action, String volume, String name) {
    return Optional.of(
        new CommandWork(kind, action + volume + "@" + name, "snapshot --list " + volume));
  }

  /** Returns whether some of the work can remain after the node has accepted the request. */
  public boolean outlastsReply() {
    return switch (kind) {
      case RECORDED, NEW_DISK, CREATION, COPY -> true;
      case ROLLBACK, AFTER_REBUILD, FOREGROUND, STEP -> false;
    };
  }

  /** Says what becomes of the work if its command exits before the node has replied. */
  public String withoutCommand() {
    return withAdvice(kind.withoutCommand.formatted(subject));
  }

  /** Says what becomes of the work in the given state. */
  public String describe(WorkState state) {
    return switch (state) {
      case ENDED -> "No work of this command continues";
      case UNKNOWN -> withAdvice(kind.withoutNode.formatted(subject));
      case CONTINUES ->
          withAdvice(
              "However, %s is recorded, and continues automatically whenever its disks and a node are available"
                  .formatted(subject));
    };
  }

  private String withAdvice(String sentence) {
    return "%s. To see its state, run mirrorctl %s".formatted(sentence, watch);
  }

  /** Returns a failure that has the same exit status, and also describes the work. */
  public CommandException explain(IOException cause, WorkState state) {
    CommandFailure failure = CommandFailure.of(cause);
    return new CommandException(failure.code(), failure.text() + ". " + describe(state), cause);
  }

  /** Adds what a node knows about the work to the failure of a request. */
  static IOException explain(NodeRequest<?> request, IOException failure) {
    Optional<WorkState> state =
        WorkState.of(failure)
            .or(() -> Optional.of(WorkState.UNKNOWN).filter(_ -> lacksResponse(failure)));
    return of(request)
        .<IOException>flatMap(work -> state.map(known -> work.explain(failure, known)))
        .orElse(failure);
  }

  private static boolean lacksResponse(IOException failure) {
    return CommandFailure.lostZooKeeper(failure).isPresent()
        || Throwables.getCausalChain(failure).stream()
            .anyMatch(
                cause -> cause instanceof NotMemberException || cause instanceof TimeoutException);
  }
}
