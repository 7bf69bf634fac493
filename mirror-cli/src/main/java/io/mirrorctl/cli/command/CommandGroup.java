package io.mirrorctl.cli.command;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.cli.attach.AttachCommand;
import io.mirrorctl.cli.attach.DetachCommand;
import io.mirrorctl.cli.attach.FailoverCommand;
import io.mirrorctl.cli.attach.MoveCommand;
import io.mirrorctl.cli.bench.BenchCommand;
import io.mirrorctl.cli.command.array.ArrayCommands;
import io.mirrorctl.cli.command.array.AssembleCommand;
import io.mirrorctl.cli.command.array.CheckCommand;
import io.mirrorctl.cli.command.array.CreateCommand;
import io.mirrorctl.cli.command.array.DeleteCommand;
import io.mirrorctl.cli.command.array.DemoteCommand;
import io.mirrorctl.cli.command.array.ExportCommand;
import io.mirrorctl.cli.command.array.GrowCommand;
import io.mirrorctl.cli.command.array.MemberCommands;
import io.mirrorctl.cli.command.array.PromoteCommand;
import io.mirrorctl.cli.command.array.RepairCommand;
import io.mirrorctl.cli.command.array.ReplaceCommand;
import io.mirrorctl.cli.command.array.ReplicateCommand;
import io.mirrorctl.cli.command.array.RollbackCommand;
import io.mirrorctl.cli.command.array.SnapshotCommand;
import io.mirrorctl.cli.command.array.StatusCommand;
import io.mirrorctl.cli.command.client.ClientCommand;
import io.mirrorctl.cli.command.cluster.ClusterCommands;
import io.mirrorctl.cli.command.cluster.NodesCommand;
import io.mirrorctl.cli.command.cluster.OkToStopCommand;
import io.mirrorctl.cli.command.disk.CompareCommand;
import io.mirrorctl.cli.command.disk.ExamineBitmapCommand;
import io.mirrorctl.cli.command.disk.ExamineCommand;
import io.mirrorctl.cli.command.disk.ZeroSuperblockCommand;
import io.mirrorctl.cli.command.iscsi.HaCommand;
import io.mirrorctl.cli.command.iscsi.TargetCommand;
import io.mirrorctl.cli.command.server.CertificatesCommand;
import io.mirrorctl.cli.command.server.ConfigCommand;
import io.mirrorctl.cli.command.server.NodeCommand;
import io.mirrorctl.cli.command.server.ProtectDisksCommand;
import io.mirrorctl.cli.command.server.ServeDiskCommand;
import io.mirrorctl.cli.command.server.ZooKeeperCommand;
import io.mirrorctl.cli.command.watch.LocksCommand;
import io.mirrorctl.cli.command.watch.MonitorCommand;
import io.mirrorctl.cli.command.watch.TopCommand;
import io.mirrorctl.cli.command.watch.WhyCommand;
import io.mirrorctl.cli.demo.DemoCommand;
import io.mirrorctl.cli.setup.ReclaimCommand;
import io.mirrorctl.cli.setup.SetupCommand;
import io.mirrorctl.cli.shutdown.OrderShutdownCommand;
import io.mirrorctl.cli.simulate.SimulateCommand;
import io.mirrorctl.cli.soak.SoakCommand;
import io.mirrorctl.cli.upgrade.UpgradeCommand;
import java.util.Arrays;
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Help;

/** The groups in which {@code --help} lists the commands. */
public enum CommandGroup {
  TRY("Try it", DemoCommand.class),
  ARRAYS(
      "Arrays",
      CreateCommand.class,
      AssembleCommand.class,
      ArrayCommands.Stop.class,
      StatusCommand.class,
      ArrayCommands.Detail.class,
      GrowCommand.class,
      SnapshotCommand.class,
      RollbackCommand.class,
      ReplicateCommand.class,
      PromoteCommand.class,
      DemoteCommand.class,
      ExportCommand.class,
      DeleteCommand.class,
      CheckCommand.class,
      RepairCommand.class,
      ArrayCommands.Sync.class,
      ArrayCommands.Wait.class),
  USE("Use an array on this host", AttachCommand.class, DetachCommand.class),
  FAILOVER("Failover", MoveCommand.class, FailoverCommand.class),
  DISKS(
      "Member disks",
      MemberCommands.Add.class,
      MemberCommands.ReAdd.class,
      ReplaceCommand.class,
      MemberCommands.Fail.class,
      MemberCommands.Remove.class,
      MemberCommands.Confirm.class),
  METADATA(
      "On-disk data and metadata (no node required)",
      ExamineCommand.class,
      ExamineBitmapCommand.class,
      CompareCommand.class,
      ZeroSuperblockCommand.class),
  SERVERS(
      "Servers",
      SetupCommand.class,
      UpgradeCommand.class,
      NodeCommand.class,
      ConfigCommand.class,
      ServeDiskCommand.class,
      CertificatesCommand.class,
      ProtectDisksCommand.class,
      ReclaimCommand.class,
      OrderShutdownCommand.class,
      ZooKeeperCommand.class,
      ClientCommand.class,
      TargetCommand.class,
      HaCommand.class),
  CLUSTER(
      "Cluster",
      NodesCommand.class,
      NodesCommand.Members.class,
      OkToStopCommand.class,
      ClusterCommands.Eject.class,
      ClusterCommands.Leave.class,
      ClusterCommands.Regroup.class,
      ClusterCommands.QuorumOwner.class),
  WATCH(
      "Monitor and diagnose",
      TopCommand.class,
      MonitorCommand.class,
      WhyCommand.class,
      LocksCommand.class),
  PROVE("Measure and test", BenchCommand.class, SoakCommand.class, SimulateCommand.class),
  SHELL("Help", HelpCommand.class, CompletionCommand.class, CompletionCommand.Words.class);

  private static final int NAME_COLUMNS = 17;

  private final String heading;
  private final ImmutableList<Class<?>> commands;

  CommandGroup(String heading, Class<?>... commands) {
    this.heading = heading;
    this.commands = ImmutableList.copyOf(commands);
  }

  /** Returns the commands of all groups. */
  static ImmutableList<Class<?>> all() {
    return Arrays.stream(values())
        .flatMap(group -> group.commands.stream())
        .collect(ImmutableList.toImmutableList());
  }

  /** Returns the heading that describes the group's commands. */
  public String heading() {
    return heading;
  }

  /** Returns the names of the group's commands that are not hidden. */
  public ImmutableSet<String> commandNames() {
    return names(commands);
  }

  /** Returns the names of all commands that are not hidden. */
  static ImmutableSet<String> names() {
    return names(all());
  }

  private static ImmutableSet<String> names(List<Class<?>> commands) {
    return commands.stream()
        .map(command -> command.getAnnotation(Command.class))
        .filter(annotation -> !annotation.hidden())
        .map(Command::name)
        .collect(ImmutableSet.toImmutableSet());
  }

  /** Formats all groups, with the first description line of each command. */
  static String list(Help help) {
    var text = new StringBuilder();
    for (CommandGroup group : values()) {
      text.append("%n%s:%n".formatted(group.heading));
      for (Class<?> command : group.commands) {
        Command annotation = command.getAnnotation(Command.class);
        if (!annotation.hidden()) {
          text.append("  ")
              .append(help.colorScheme().commandText(annotation.name()))
              .append(" ".repeat(NAME_COLUMNS - annotation.name().length()))
              .append("%s%n".formatted(annotation.description()[0]));
        }
      }
    }
    return text.toString();
  }
}
