# daemon.pl gives this module its one function, the node's name.
package PVE::INotify;

1;
