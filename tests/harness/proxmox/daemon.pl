# A node's daemon, which makes each call of Proxmox's storage library in a process of its own.
#
#   perl -T daemon.pl PLUGIN HARNESS PVE_FOLDER
#
# Each line of its input is a request in JSON (nodes.py), whose values are therefore tainted. It
# answers with one line. An installed PVE::Storage is used if there is one, and otherwise the minimal
# one in library/. With either, a plain directory stands for the cluster's file system.
use strict;
use warnings FATAL => 'all';

use JSON qw(decode_json encode_json);
use POSIX qw(_exit);
use Time::HiRes qw(time);

my ($source, $harness, $pve) = map { /(.*)/s } @ARGV;
$ENV{PATH} = '/usr/sbin:/usr/bin:/sbin:/bin';
$| = 1;

package PVE::Cluster {
    use Exporter 'import';
    our @EXPORT_OK = qw(cfs_register_file cfs_read_file cfs_write_file cfs_lock_file);
    my %parser;

    sub cfs_register_file { $parser{ $_[0] } = $_[1] }

    sub cfs_read_file {
        open(my $file, '<', "$pve/$_[0]") or die "$_[0]: $!\n";
        return $parser{ $_[0] }->($_[0], do { local $/; <$file> });
    }

    sub cfs_lock_storage {
        my (undef, undef, $function) = @_;
        return scalar eval { $function->() };
    }

    sub check_cfs_quorum { return !-e "$pve/no-quorum" }
}

# These modules need a running Proxmox, and no call of the tests reaches them.
$INC{"PVE/$_.pm"} = __FILE__
    for qw(Cluster DataCenterConfig RPCEnvironment SSHInfo RADOS APIClient/LWP);
push @INC, "$harness/library";
my $plugin = 'PVE::Storage::Custom::CurvePlugin';
my $plugin_file = 'PVE/Storage/Custom/CurvePlugin.pm';
unshift @INC, sub {
    return if $_[1] ne $plugin_file;
    open(my $file, '<', $source) or die "$source: $!\n";
    return $file;
};

require PVE::Storage;
if (!$INC{$plugin_file}) {    # Proxmox loads it by itself only where the package is installed.
    require $plugin_file;
    $plugin->register;
    PVE::Storage::Plugin->init;
}

# A setting in capitals is a variable of the plug-in.
sub apply {
    my %setting = map { /(.*)/s } @_;
    no strict 'refs';
    no warnings qw(once redefine);
    *PVE::INotify::nodename = sub { $setting{node} };
    *PVE::Storage::uevent_seqnum = sub { 0 };    # The tests wait for no udev.
    ${"${plugin}::$_"} = $setting{$_} for grep { /^[A-Z]/ } keys %setting;
    ${"${plugin}::PVE_FOLDER"} = $pve;
}

sub call {
    my ($function, @arguments) = @_;
    my $config = PVE::Storage::config();
    return PVE::Storage->can($function)->($config, @arguments) if $function !~ /_hook$/;
    my $storeid = shift @arguments;
    return $plugin->$function($storeid, $config->{ids}{$storeid}, @arguments);
}

sub answer {
    my ($line) = @_;
    my ($request, $taint) = (decode_json($line), substr($line, 0, 0));
    my @arguments = map { ref() ? [map { "$_$taint" } @$_] : defined() ? "$_$taint" : undef }
        @{ $request->{arguments} };
    apply(%{ $request->{setting} });
    my %answer = (library => $INC{'PVE/Storage.pm'}, warnings => '');
    local $SIG{__WARN__} = sub { $answer{warnings} .= $_[0] };
    my $began = time;
    $answer{results} = [eval { call($request->{function} =~ /(\w+)/, @arguments) }];
    return { %answer, error => "$@", seconds => time - $began };
}

while (my $line = <STDIN>) {
    my $pid = fork // die "fork: $!\n";
    if (!$pid) {
        print encode_json(answer($line)), "\n";
        _exit(0);
    }
    waitpid $pid, 0;
    print encode_json({ wait_status => $? }), "\n" if $?;
}
